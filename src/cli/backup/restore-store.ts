// `quorate restore --store`: prepares a store's directory on one machine. The supervisor of that machine then replaces
// the store in the catalog.
import { randomBytes } from 'node:crypto'
import { storeMemberName } from '../../api/stores.ts'
import type { RestoreDestination, RestoreResult } from '../../server/restore/staging-directory.ts'
import { machineOfDirectory } from '../../server/restore/store-sources.ts'
import {
  markRestored,
  nodeDirectory,
  readStoreDirectories,
  storeDirectory,
} from '../../server/stores/store-directory.ts'
import { CommandFailure, EXIT, printable } from '../shared/output.ts'

/** `machine` describes the machine's own node. `restore` is called with the destination for its node in the store. */
export async function restoreStore<T extends RestoreResult>(
  store: string,
  machine: RestoreDestination,
  restore: (destination: RestoreDestination) => Promise<T>,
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
  // An earlier restore that is still waiting could later replace this one.
  const pending = (await readStoreDirectories(dataDir)).find((one) => one.name === store && 'restored' in one.record)
  if (pending !== undefined)
    throw new CommandFailure(
      'RESTORE_PENDING',
      EXIT.notApplied,
      `an earlier restore of ${store} has not taken effect yet. To discard it, delete ${printable(storeDirectory(dataDir, pending.id))}`,
    )
  const id = randomBytes(8).toString('hex')
  const node = { dataDir: nodeDirectory(dataDir, id), name: storeMemberName(store, name), isStore: true }
  const result = await restore({ ...machine, ...node })
  await markRestored(dataDir, { id, name: store, isOpen: result.isOpen })
  return { ...result, id }
}
