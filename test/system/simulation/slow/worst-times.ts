// The longest times that a slow cluster needed. A campaign prints them, so that they can be compared with the bounds.

export const MEASURES = {
  'first-election': 'from the connection of all members to the first election',
  election: 'from the connection of a majority to the last election, after faults',
  'catch-up': 'from the connection of a majority until all nodes were ready and had caught up',
  request: 'a small read or write',
  'large-values': 'concurrent writes of large values',
  'request-behind-large-values': 'a small read or write during those writes',
  'late-expiry': "from the end of a dead holder's TTL to the expiry",
  'ready-with-hung-disk': 'from the hang of a disk until its node was not ready',
  'ready-without-serving': 'a node was ready, but completed no request',
  transfer: 'no commit during a transfer to a healthy member',
  'rejected-transfer': 'no commit during a transfer to a member that is behind or unreachable',
  'stale-mirror': 'a current mirror lacked a change',
  'silent-mirror': 'a mirror received no change',
} as const

export type Measure = keyof typeof MEASURES

export class WorstTimes {
  readonly ms: Partial<Record<Measure, number>> = {}

  note(measure: Measure, ms: number): void {
    this.ms[measure] = Math.max(this.ms[measure] ?? 0, Math.round(ms))
  }
}
