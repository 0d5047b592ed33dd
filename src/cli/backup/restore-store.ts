// `quorate restore --store`: prepares a store's directory on one machine. The supervisor of that machine then replaces
// the store in the catalog, which --wait observes through `main`.
import { randomBytes } from 'node:crypto'
import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { withTemporaryDirectory } from '../../platform/temporary-files.ts'
import { MEMBER_NAME } from '../../lib/identifiers.ts'
import { successorId } from '../../api/store-identity.ts'
import { isLive, storeMemberName } from '../../api/stores.ts'
import type { StoreStatus } from '../../client/index.ts'
import type { RestoreDestination, RestoreResult } from '../../restore/staging-directory.ts'
import { machineOfDirectory } from '../../restore/store-sources.ts'
import { STORES_DIRECTORY } from '../../storage/data-directory.ts'
import { markRestored, nodeDirectory, readStoreDirectories, storeDirectory } from '../../stores/store-directory.ts'
import { write } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, printable, usageError } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { listOfMain, waitForStores } from '../stores/store-health.ts'
import { awaited, named, placementText, sameStore } from '../stores/stores.ts'

interface StoreRestoreTarget extends CommonOptions {
  readonly store: string
  /** The name of the machine. */
  readonly name: string
}

/** What the running cluster reports about the store. Only --wait can ask it. */
export interface KnownTarget {
  /** The id of the store to replace. */
  readonly id: string
  /** True if `main` enforces accounts, and would therefore reject a store that does not. */
  readonly mustEnforce: boolean
}

/**
 * `machine` describes the machine's own node. `restore` is called with the destination for its node in the store.
 */
export async function restoreStore<T extends RestoreResult>(
  store: string,
  machine: RestoreDestination,
  restore: (destination: RestoreDestination) => Promise<T>,
  known: KnownTarget | undefined,
): Promise<T & { readonly id: string }> {
  const { dataDir, name } = machine
  const owner = await machineOfDirectory(dataDir)
  if (owner !== name)
    throw new CommandFailure(
      'WRONG_MACHINE',
      EXIT.usage,
      owner === undefined
        ? `${printable(dataDir)} is not the data directory of a machine. With --store, pass the --data-dir of quorate serve, after main has been started or restored there`
        : `${printable(dataDir)} belongs to the machine ${owner}, not ${printable(name)}. Pass --name ${owner}, or another --data-dir`,
    )
  if (!MEMBER_NAME.test(storeMemberName(store, name))) {
    const message = `the names ${store} and ${name} together exceed 63 characters; restore on another machine`
    throw usageError(message)
  }
  await checkUser(dataDir)
  const local = (await readStoreDirectories(dataDir)).filter((one) => one.name === store)
  const pending = local.find(({ record }) => 'restored' in record && record.restored.rejection === undefined)
  if (pending !== undefined)
    throw new CommandFailure(
      'RESTORE_PENDING',
      EXIT.notApplied,
      `an earlier restore of ${store} has not taken effect yet. To discard it, delete ${printable(storeDirectory(dataDir, pending.id))}`,
    )
  const rows = local.flatMap(({ record }) => ('row' in record && isLive(record.row) ? [record.row] : []))
  const replaces = known?.id ?? rows.sort((a, b) => b.version - a.version)[0]?.id
  const id = successorId(replaces, randomBytes(8).toString('hex'))
  const node = { dataDir: nodeDirectory(dataDir, id), name: storeMemberName(store, name), isStore: true }
  const result = await restore({ ...machine, ...node })
  if (known?.mustEnforce === true && result.isOpen) {
    await rm(storeDirectory(dataDir, id), { recursive: true })
    const message = 'the restored data does not enforce accounts although main does; restore it with --admin-token-file'
    throw new CommandFailure('CONFLICT', EXIT.notApplied, message)
  }
  await markRestored(dataDir, { id, name: store, isOpen: result.isOpen, replaces })
  return { ...result, id }
}

/** Restored files are private to their owner, so a node that runs as another user could not read them. */
async function checkUser(dataDir: string): Promise<void> {
  // The directory itself may be a mount point that belongs to root. While main is being restored, it has only stores.
  const { uid } = await stat(join(dataDir, 'identity')).catch(() => stat(join(dataDir, STORES_DIRECTORY)))
  if (uid === 0 || uid === process.geteuid?.()) return
  // Some file systems give all files the same owner, whoever creates them.
  const created = await withTemporaryDirectory('owner', (path) => stat(path), dataDir)
  if (created.uid === uid) return
  throw new CommandFailure(
    'WRONG_USER',
    EXIT.usage,
    `the files in ${printable(dataDir)} belong to user ${uid}, whose node could not read what user ${created.uid} restores. Nothing was restored; run the command as their owner, for example with sudo -u '#${uid}'`,
  )
}

/** Resolves with the store's id. Rejects unless the cluster at --endpoints has the store and the machine. */
export async function checkRestorable(context: CommandContext, { store, name }: StoreRestoreTarget): Promise<string> {
  const { stores, machines } = await listOfMain(context)
  const [first] = named(
    stores,
    store,
    `there is no store ${store} to replace; create it with quorate store create ${store}`,
  )
  if (first!.name !== store) {
    const message = `${store} is a set of shards; restore them one at a time, as in --store ${first!.name}`
    throw usageError(message)
  }
  if (machines.some((machine) => machine.name === name)) return first!.id
  const message = `the cluster at --endpoints has no machine ${name}; check --name and --endpoints`
  throw new CommandFailure('MEMBER_NOT_FOUND', EXIT.notFound, message)
}

/**
 * Waits until the restored store is healthy. The new id alone is not enough, because a machine serves the old store
 * until it has applied the change to the catalog.
 */
export async function waitForRestored(context: CommandContext, target: StoreRestoreTarget, id: string): Promise<void> {
  const { store, name, json } = target
  const current = (all: readonly StoreStatus[]): StoreStatus => awaited(all, store)[0]!
  const old = (all: readonly StoreStatus[]): StoreStatus[] => {
    const found = current(all)
    if (found.rejectedRestores?.includes(id) === true)
      throw new CommandFailure(
        'CONFLICT',
        EXIT.notApplied,
        found.problems.filter((text) => text.includes(id)).join(' '),
      )
    return found.id === id ? [] : [found]
  }
  await waitForStores(context, { pending: old, goal: `to be replaced by the data on ${name}`, json })
  const pending = (all: readonly StoreStatus[]) =>
    [current(all)].filter((one) => sameStore(one, id).health !== 'healthy')
  const stores = await waitForStores(context, { pending, goal: 'to become healthy', json })
  if (json !== true) await write(context.io.stdout, placementText([current(stores)], target))
}
