// Groups of writes: which ones fit into an entry, for whom they are, and which ones a refused group can go on without.
import type { ClientCommand } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Growth } from '../../api/operation.ts'
import { applyCostOf, growthOf, largestValueOf, versionNeededBy } from '../../api/operations.ts'
import type { Vouch } from '../../api/vouch.ts'
import { LIMITS } from '../limits.ts'
import type { PendingWrite } from './pending-write.ts'

/** The writes from `from` on that fit into one entry. A larger single write gets an entry of its own. */
export function takeBatch(
  queue: readonly PendingWrite[],
  from: number,
): { writes: PendingWrite[]; next: number; valueReads: number } {
  const writes: PendingWrite[] = []
  let sizeBytes = 0
  let valueReads = 0
  let next = from
  for (; next < queue.length; next++) {
    const write = queue[next]!
    if (write.isDone) continue
    const reads = applyCostOf(write.command)
    const isOver = sizeBytes + write.sizeBytes > LIMITS.batchBytesMax || valueReads + reads > LIMITS.batchValueReadsMax
    if (writes.length > 0 && isOver) break
    sizeBytes += write.sizeBytes
    valueReads += reads
    writes.push(write)
  }
  return { writes, next, valueReads }
}

export function vouchFor(writes: readonly PendingWrite[], authRevision: number): Vouch {
  const accounts = [...new Set(writes.map(({ author }) => author.account))]
  const of = accounts.length === 1 ? [] : writes.map(({ author }) => accounts.indexOf(author.account))
  return { authRevision, accounts, of }
}

/** The writes because of which the leader refused their whole group; the others may go on without them. */
export function refusedFor(code: string, writes: readonly PendingWrite[]): readonly PendingWrite[] {
  if (code === 'VALUE_TOO_LARGE')
    return writes.filter(({ command }) => largestValueOf(command) > WIRE_LIMITS.valueBytesMaxV5)
  if (code === 'UPGRADE_PENDING') {
    // Only the newest operations are certain to be unavailable. The others are forwarded again.
    const newest = writes.reduce((max, { command }) => Math.max(max, versionNeededBy(command)), 2)
    return writes.filter(({ command }) => versionNeededBy(command) === newest)
  }
  if (code !== 'NO_SPACE') return []
  const ofGrowth = (growth: Growth) => writes.filter(({ command }) => growthOf(command) === growth)
  const adding = ofGrowth('adds')
  // With nothing that adds data, space is too short for deletes as well.
  return adding.length > 0 ? adding : ofGrowth('removes')
}

/** Older releases do not know names of clients. A note is not left out: it is refused. */
export function withoutClient(command: ClientCommand): ClientCommand {
  const remark = 'remark' in command ? command.remark : undefined
  if (remark === undefined || remark.note !== '') return command
  return { ...command, remark: undefined } as unknown as ClientCommand
}
