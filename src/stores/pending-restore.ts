// Registers a store's directory that `quorate restore` has prepared. It may have waited on a stopped machine for any
// length of time, so it takes effect only if the store is still the one that the operator meant to replace.
import { isLive, MAIN_STORE, STORE_LIMITS } from '../api/stores.ts'
import type { Logger } from '../node/ports.ts'
import type { NodeConfig } from '../server/config/index.ts'
import { planRestore, type CatalogView, type RestoredStore } from '../server/catalog/catalog-changes.ts'
import type { MainStore } from '../server/catalog/main-store.ts'
import * as files from './store-directory.ts'
import { observeStores, type ObservedStore } from '../server/catalog/store-status.ts'

/** Returns why the restore must never take effect. `namesakes` are the stores with its name, the current one first. */
export function rejectionOf(
  { catalog }: CatalogView,
  namesakes: readonly ObservedStore[],
  { id, name, replaces }: RestoredStore,
): string | undefined {
  const [current] = namesakes
  if (current?.row.id === id) return undefined
  if (replaces !== undefined)
    return current?.row.id === replaces ? undefined : `${name} was restored again or dropped in the meantime`
  if (current === undefined || hasNothingToLose(current)) return undefined
  const retired = catalog.stores.filter((row) => !isLive(row))
  const isOnlyOneEver =
    namesakes.length === 1 && retired.length < STORE_LIMITS.retiredMax && !retired.some((row) => row.name === name)
  return isOnlyOneEver ? undefined : `it does not record which store it replaces, and several have been named ${name}`
}

const hasNothingToLose = ({ row, isRegistered, copies, leader }: ObservedStore): boolean =>
  isRegistered
    ? row.phase === 'bootstrapping' || leader?.child?.revision === 0
    : copies.every(({ record }) => record === null)

/** A restored catalog can list a dropped store whose port has since been given to another one. */
function portConflict(stores: readonly ObservedStore[], name: string): string | undefined {
  const current = stores.find(({ row }) => row.name === name)
  if (current?.isRegistered !== false) return undefined
  const holder = stores.find(
    ({ row, copies }) =>
      row.name !== name && row.offset === current.row.offset && copies.some(({ record }) => record !== null),
  )?.row.name
  return holder && `${holder} has taken the port of ${name}. Adopt ${holder}, and create ${name} again`
}

const observe = async (main: MainStore, view: CatalogView): Promise<ObservedStore[]> =>
  observeStores(view, await main.ask('report', []))

/** Completes the record of a restore that has only just been written, if the command could not name its target. */
export async function recordTarget(main: MainStore, dataDir: string, restored: RestoredStore): Promise<RestoredStore> {
  if (restored.replaces !== undefined) return restored
  const current = (await observe(main, main.local)).find(({ row }) => row.name === restored.name)
  // Writing the record of a discarded restore would create its directory again.
  if (current === undefined || !(await files.hasFiles(dataDir, restored.id))) return restored
  const completed = { ...restored, replaces: current.row.id }
  await files.markRestored(dataDir, completed)
  return completed
}

/** Replaces the store, or rejects the restore permanently. Throws if the restore has to wait. */
export async function registerRestore(
  main: MainStore,
  { config: { name: machine, dataDir }, logger }: { readonly config: NodeConfig; readonly logger: Logger },
  restored: RestoredStore,
): Promise<void> {
  const { id, name } = restored
  let rejection: string | undefined
  await main.updateInBackground(async (view) => {
    if (view.catalog.stores.some((row) => row.id === id && row.owner === view.owner)) return []
    const stores = await observe(main, view)
    const namesakes = stores.filter(({ row }) => row.name === name)
    const directory = await files.inspectStore(dataDir, id)
    if (directory === 'absent') return []
    rejection = rejectionOf(view, namesakes, restored) ?? portConflict(stores, name)
    if (rejection !== undefined) return []
    const members = main.machines.map((member) => member.name)
    // A store that the replaced one shadows is not affected, unless it holds the same port.
    const found = namesakes
      .filter(({ row, isShadowed }) => !isShadowed || row.offset === namesakes[0]!.row.offset)
      .map(({ row }) => row)
    const rows = planRestore(view, restored, machine, members, found)
    const remedy = `Delete ${files.storeDirectory(dataDir, id)}, and restore again`
    // Without its data, the restored store would replace the running one and never start.
    if (directory !== 'used') throw new Error(`the restored data is missing. ${remedy}.`)
    if (restored.isOpen && main.node.authMode() === 'enforce')
      throw new Error(
        `the restored data is not used, because it does not enforce accounts although ${MAIN_STORE} does. ${remedy} with --admin-token-file.`,
      )
    return rows
  })
  if (rejection === undefined) return
  const path = await files.setAside(dataDir, id)
  await files.markRestored(dataDir, { ...restored, rejection })
  if (path !== undefined) logger.info({ store: name }, `moved the data of a rejected restore of ${name} to ${path}`)
}

export const rejectionText = (dataDir: string, { id, rejection }: RestoredStore): string =>
  `the restore ${id} was rejected and changed nothing, because ${rejection}. Delete ${files.storeDirectory(dataDir, id)}. If you still need the restore, repeat it with --wait.`
