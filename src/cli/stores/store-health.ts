// Reads the health of the stores, and waits for it, on behalf of commands that cover the whole cluster.
import { ClientError, type StoreList, type StoreStatus } from '../../client/index.ts'
import { usageError } from '../shared/output.ts'
import { unlessRetryable, waitWithProgress } from '../shared/progress-wait.ts'
import type { CommandContext } from '../shared/run-command.ts'

/** Reads the catalog. Rejects if the endpoints are those of another store, which would report an empty one. */
export async function listOfMain({ client, signal }: CommandContext): Promise<StoreList> {
  const list = await client.stores.list({ signal })
  if (list.self.offset === 0) return list
  const message = `--endpoints names the store ${list.self.name}; use those of main`
  throw usageError(message)
}

/** Older releases and embedded nodes have no stores; the client reports them as CONFLICT. */
export async function listOrNone({
  client,
  signal,
}: CommandContext): Promise<Pick<StoreList, 'current' | 'machines' | 'stores' | 'stopping'>> {
  try {
    return await client.stores.list({ signal })
  } catch (error) {
    if (error instanceof ClientError && error.code === 'CONFLICT') return { current: true, machines: [], stores: [] }
    throw error
  }
}

export const storesOf = async (context: CommandContext): Promise<readonly StoreStatus[]> =>
  (await listOrNone(context)).stores

/** Like {@link storesOf}, but returns the error, for commands that report it and continue. */
export const storesOrError = (context: CommandContext): Promise<readonly StoreStatus[] | ClientError> =>
  storesOf(context).catch((error: unknown) => {
    if (!(error instanceof ClientError) || error.code === 'ABORTED') throw error
    return error
  })

/** Whether exactly the intended machines vote in the store. */
export const isPlaced = ({ health, machines, voters }: StoreStatus): boolean =>
  (health === 'healthy' || health === 'degraded') &&
  voters?.length === machines.length &&
  machines.every((machine) => voters.includes(machine))

export interface StoreWait {
  /** Selects the stores that are not in the expected state yet. */
  readonly pending: (stores: readonly StoreStatus[]) => readonly StoreStatus[]
  /** The expected state, for messages: `to become healthy`. */
  readonly goal: string
  readonly json: true | undefined
}

/** Polls until no store is pending, and returns all stores. Fails after a minute without progress. */
export const waitForStores = (context: CommandContext, wait: StoreWait): Promise<readonly StoreStatus[]> =>
  waitWithProgress(context, wait.json, async (progress) => {
    const list = await pollStores(context)
    if (list === undefined) return { text: 'waiting for a majority of main' }
    const pending = wait.pending(list.stores)
    if (pending.length === 0) return { result: list.stores }
    progress.record('pending', -pending.length)
    for (const store of pending) {
      progress.record(`${store.id} ${stateText(store)}`)
      for (const { machine, snapshotBytes, lagEntries } of store.nodes)
        progress.recordCopy(`${store.id} from ${store.leader} to ${machine}`, snapshotBytes, lagEntries)
    }
    const names = pending.map((store) => `${store.name} (${stateText(store)})`).join(', ')
    const problems = [...new Set(pending.flatMap((store) => store.problems))]
    return { text: `waiting for ${names} ${wait.goal}`, problems }
  })

/** Resolves with undefined while no node returns the current catalog. */
export async function pollStores(context: CommandContext): Promise<Pick<StoreList, 'stores' | 'stopping'> | undefined> {
  const list = await unlessRetryable(listOrNone(context))
  return list?.current === true ? list : undefined
}

/** The health of a store or, while it is moving, the current step. */
function stateText({ health, machines, voters, nodes }: StoreStatus): string {
  if (health !== 'moving' || voters === null) return health
  const running = nodes.map(({ machine }) => machine)
  const joining = machines.filter((name) => !voters.includes(name))
  if (joining.length > 0)
    return `${joining.every((name) => running.includes(name)) ? 'copying to' : 'starting on'} ${joining.join(', ')}`
  const leaving = [...new Set([...voters, ...running])].filter((name) => !machines.includes(name))
  return leaving.length === 0 ? health : `leaving ${leaving.join(', ')}`
}
