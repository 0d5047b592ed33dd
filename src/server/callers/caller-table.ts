// The callers of one node, in bounded memory.
//
// Callers with and without an account have a limit each, so strangers cannot push out the others. At a limit, the
// account with the most records loses the one that has been idle for the longest.
import {
  callerActivity,
  keyOfCaller,
  type CallerActivity,
  type CallerIdentity,
  type FailureSeries,
} from '../../api/json/callers.ts'
import { count, flag, list, object, orNull, type Infer } from '../../api/json/shape.ts'
import { DAY_MS, MINUTE_MS } from '../../lib/duration.ts'
import { RECENT_MINUTES } from '../../lib/recent-values.ts'
import { CallerRecord } from './caller-record.ts'
import { Sender } from './sender.ts'

export const CALLERS_MAX = 5_000
/** The order by idle time is this exact, so that most requests do not change it. */
const ORDER_MS = 1_000
/** A message between peers can have 64 KiB. */
const PAGE_BYTES = 48 * 1_024
const SERIES_PER_CAUSE = 5

export interface CallerPage extends Infer<typeof callerPage> {}
export const callerPage = object({
  callers: list<CallerActivity>(callerActivity),
  /** The cursor of the next page. */
  next: orNull(count),
  /** Callers of the last ten minutes were forgotten. */
  isFull: flag,
})

export interface OpenConnections {
  readonly sockets: Iterable<object>
  /** The connection of each watch. */
  readonly watches: Iterable<object | undefined>
}

const rank = ({ cause, ongoing, account }: FailureSeries): number =>
  2 * Number(ongoing && cause === 'cluster') + Number(account !== undefined)

export class CallerTable {
  /** By account, or '', and then by `keyOfCaller`. The most recently active record of each account is last. */
  readonly #byAccount = new Map<string, Map<string, CallerRecord>>()
  /** In the order of their numbers. */
  readonly #all = new Set<CallerRecord>()
  #lastNumber = 0
  /** The last request of any record that had to make room. */
  #forgottenAtMs = -Infinity

  recordOf(sender: Sender, nowMs: number): CallerRecord {
    const account = sender.client.claimedAccount
    const { record: last } = sender
    const isCurrent = last !== undefined && !last.isForgotten && (last.identity.account ?? '') === account
    if (isCurrent && nowMs - last.movedAtMs < ORDER_MS) return last
    return (sender.record = this.#moveToEnd(isCurrent ? last.identity : sender.identity(), account, nowMs))
  }

  #moveToEnd(identity: CallerIdentity, account: string, nowMs: number): CallerRecord {
    const key = keyOfCaller(identity)
    let record = this.#byAccount.get(account)?.get(key)
    if (record === undefined) {
      if (this.#isFull(account)) this.#forgetOne(account)
      record = new CallerRecord(++this.#lastNumber, identity, nowMs)
      this.#all.add(record)
    } else if (nowMs - record.movedAtMs < ORDER_MS) return record
    const records = this.#byAccount.get(account) ?? new Map<string, CallerRecord>()
    records.delete(key)
    this.#byAccount.set(account, records.set(key, record))
    record.movedAtMs = nowMs
    return record
  }

  #isFull(account: string): boolean {
    const anonymous = this.#byAccount.get('')?.size ?? 0
    return (account === '' ? anonymous : this.#all.size - anonymous) >= CALLERS_MAX
  }

  #forgetOne(forAccount: string): void {
    const rivals = [...this.#byAccount].filter(([account]) => (account === '') === (forAccount === ''))
    const [account, records] = rivals.reduce((largest, other) => (other[1].size > largest[1].size ? other : largest))
    const [key, record] = records.entries().next().value!
    records.delete(key)
    if (records.size === 0) this.#byAccount.delete(account)
    this.#all.delete(record)
    record.isForgotten = true
    this.#forgottenAtMs = Math.max(this.#forgottenAtMs, record.lastRequestAtMs)
  }

  /** Lists the callers that were active within a day or are still connected. The first page has the cursor 0. */
  page(node: string, after: number, open: () => OpenConnections, nowMs = performance.now()): CallerPage {
    if (after === 0) this.#countOpen(open())
    const isFull = nowMs - this.#forgottenAtMs < RECENT_MINUTES * MINUTE_MS
    const callers: CallerActivity[] = []
    let bytes = 0
    for (const record of this.#all) {
      const isGone = nowMs - record.lastRequestAtMs >= DAY_MS && record.connections + record.watches === 0
      if (record.number <= after || isGone) continue
      callers.push(record.activity(node, nowMs))
      bytes += Buffer.byteLength(JSON.stringify(callers.at(-1)))
      if (bytes >= PAGE_BYTES) return { callers, next: record.number, isFull }
    }
    return { callers, next: null, isFull }
  }

  #countOpen({ sockets, watches }: OpenConnections): void {
    for (const record of this.#all) [record.connections, record.watches] = [0, 0]
    const countFor = (connection: object | undefined, field: 'connections' | 'watches'): void => {
      const sender = Sender.lastOn(connection)
      if (sender === undefined) return
      if (sender.record?.isForgotten === false) sender.record[field]++
      // A request is counted when it ends, so a stream may have no record yet. A listing pushes out no other record.
      else if (!this.#isFull(sender.client.claimedAccount)) this.recordOf(sender, sender.arrivedAtMs)[field]++
    }
    for (const socket of sockets) countFor(socket, 'connections')
    for (const connection of watches) countFor(connection, 'watches')
  }

  /** For each cause, the series that matter most: ongoing ones, those of accounts, and then the longest. */
  failures(nowMs = performance.now()): FailureSeries[] {
    const all = [...this.#all]
      .flatMap((record) => record.recentFailures(nowMs))
      .sort((a, b) => rank(b) - rank(a) || b.count - a.count)
    return [...new Set(all.map(({ cause }) => cause))].flatMap((cause) =>
      all.filter((series) => series.cause === cause).slice(0, SERIES_PER_CAUSE),
    )
  }
}
