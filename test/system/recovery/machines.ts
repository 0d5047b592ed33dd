// What the campaign needs from the nodes beyond the faults of the test kit: their state, empty or restored disks,
// single links, and a history that takes time to read. vitest.config.ts opens the private fields of the kit's cluster
// for this purpose.
import { successorId } from '../../../src/api/store-identity.ts'
import { encodeConfiguration } from '../../../src/node/configuration-codec.ts'
import type { LatestRecord } from '../../../src/node/ports.ts'
import { bootstrapEntries } from '../../../src/restore/bootstrap-entries.ts'
import { Replay } from '../../../src/restore/replay.ts'
import { StateDb } from '../../../src/storage/state-db/state-db.ts'
import { MemberDisk, ProcessClock, WALL_MS } from '../../../src/testing/memory-member.ts'
import { openStates, type MemberProcess } from '../../../src/testing/open-member.ts'
import { BULK } from './referee.ts'
import type { World } from './world.ts'

/** A real node is far faster. This lets a few thousand changes stand for a history that takes seconds to read. */
const HISTORY_MS_PER_RECORD = 1

interface Machine {
  disk: MemberDisk
  readonly process: MemberProcess | undefined
  readonly frozen: unknown
}

const machinesOf = ({ cluster }: World): Machine[] => [...Reflect.get(cluster, '$members').values()]

/** Replaces the disks of all nodes, which must have been killed. */
export function eraseDisks(world: World): void {
  for (const [at, machine] of machinesOf(world).entries()) machine.disk = new MemberDisk(at + 1)
}

/** Copies the state of the first node, as a backup does. */
export async function takeBackup(world: World): Promise<Uint8Array[]> {
  const copy = await machinesOf(world)[0]!.process!.node.copyState(5_000)
  const chunks: Uint8Array[] = []
  for await (const chunk of copy.chunks()) chunks.push(Buffer.from(chunk))
  await copy.close()
  return chunks
}

/** Restores onto the erased disks. The kit's nodes cannot join, so each gets the result, with all of them as voters. */
export async function restoreDisks(world: World, backup: readonly Uint8Array[]): Promise<void> {
  const clock = new ProcessClock(Reflect.get(world.cluster, '$clock'))
  const logger = Reflect.get(world.cluster, '$logger')
  for (const { disk } of machinesOf(world)) {
    const states = await openStates({ disk, members: [], logger }, clock)
    const receiver = await states.receive()
    for (const chunk of backup) await receiver.write(chunk)
    await states.install(await receiver.finish())
    await states.finishInstall()
    const { meta, configuration } = states.current
    const instanceId = successorId(configuration.membership!.instanceId, 'f'.repeat(16))
    const membership = { ...configuration.membership!, instanceId }
    const data = encodeConfiguration({ ...configuration, membership })
    const entries = bootstrapEntries(meta, configuration.members[0]!, instanceId, WALL_MS, [])
    const replay = new Replay(states.current, clock)
    for (const entry of entries) await replay.apply([entry.kind === 'configuration' ? { ...entry, data } : entry])
    await replay.finish()
    const { term, index } = states.current.meta
    disk.log.marker = { term, index, confState: configuration.confState }
    disk.log.hardState = { term, votedFor: undefined, commitIndex: index }
    await states.current.close()
  }
}

/** Starts a node. Unlike `restart`, it does not wait for a majority to be ready, which in a new cluster needs all. */
export const startNode = ({ cluster }: World, name: string): Promise<void> =>
  Reflect.get(cluster, '$start').call(cluster, name)

/** Cuts or restores the link between two nodes. */
export function setLink({ cluster }: World, one: string, other: string, isUp: boolean): void {
  const idOf = (name: string): string => Reflect.get(cluster, '$members').get(name).info.id
  Reflect.get(cluster, '$network').setLink(idOf(one), idOf(other), isUp)
}

/** Reads keys from the running node that has applied the most, bypassing the network. Undefined if none is running. */
export async function readApplied(world: World, keys: readonly string[]) {
  const [state] = machinesOf(world)
    .flatMap(({ process, frozen }) => (process === undefined || frozen !== undefined ? [] : [process.states.current]))
    .toSorted((a, b) => b.meta.index - a.meta.index)
  if (state === undefined) return undefined
  const { index } = state.meta
  const reads = keys.map((key) => new Promise<LatestRecord | Error>((resolve) => state.read(key, resolve)))
  const values = new Map<string, string>()
  for (const [at, found] of (await Promise.all(reads)).entries()) {
    // The node has replaced its state with a snapshot.
    if (found instanceof Error) return undefined
    if (found?.value !== undefined) values.set(keys[at]!, Buffer.from(found.value).toString())
  }
  return { index, values }
}

/** Makes each node read its history one page at a time, and slowly, until the result is disposed. */
export function slowHistory(world: World): Disposable {
  const changesFrom = Reflect.get(StateDb.prototype, 'changesFrom')
  const busyUntilMs = new WeakMap<StateDb, number>()
  StateDb.prototype.changesFrom = async function (...request) {
    const page = await changesFrom.apply(this, request)
    const startMs = Math.max(world.nowMs, busyUntilMs.get(this) ?? 0)
    const endMs =
      startMs + (page?.records.filter(({ key }) => key.startsWith(BULK)).length ?? 0) * HISTORY_MS_PER_RECORD
    busyUntilMs.set(this, endMs)
    if (endMs > world.nowMs) await world.sleep(endMs - world.nowMs)
    return page
  }
  return { [Symbol.dispose]: () => void (StateDb.prototype.changesFrom = changesFrom) }
}
