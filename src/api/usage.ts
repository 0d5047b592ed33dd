// Finds the clients that hold the most of a limited resource.
import type { ResourceUsage } from './json/diagnostics.ts'

export interface ClientIdentity {
  /** Empty for an anonymous client. */
  readonly account: string
  readonly address?: string | undefined
}

const HOLDERS_MAX = 5

/** `owners` has one item for each unit in use. */
export function usageOf(owners: Iterable<ClientIdentity>, limit: number): ResourceUsage {
  const [accounts, addresses] = [new Map<string, number>(), new Map<string, number>()]
  let used = 0
  for (const owner of owners) {
    used++
    const [counts, name] = owner.account === '' ? [addresses, owner.address] : [accounts, owner.account]
    if (name !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1)
  }
  const holders = [
    ...Array.from(accounts, ([account, count]) => ({ account, count })),
    ...Array.from(addresses, ([address, count]) => ({ address, count })),
  ]
  return { used, limit, holders: holders.sort((a, b) => b.count - a.count).slice(0, HOLDERS_MAX) }
}
