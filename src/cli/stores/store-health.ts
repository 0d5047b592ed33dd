// Reads the health of the stores, and waits for it, on behalf of commands that cover the whole cluster.
import { setTimeout as pause } from 'node:timers/promises'
import { ClientError } from '../../client/index.ts'
import type { StoreList, StoreStatus } from '../../client/index.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { WaitLine } from '../shared/wait-line.ts'
import { stateText, StoreProgress } from './store-progress.ts'

const POLL_MS = 250
const STALLED_MS = 60_000

/** Reads the catalog. Rejects if the endpoints are those of another store, which would report an empty one. */
export async function listOfMain({ client, signal }: CommandContext): Promise<StoreList> {
  const list = await client.stores.list({ signal })
  if (list.self.offset === 0) return list
  const message = `--endpoints names the store ${list.self.name}; use those of main`
  throw new CommandFailure('BAD_PARAMETER', EXIT.usage, message)
}

/** Lists the stores. Older releases and embedded nodes have none; the client reports them as CONFLICT. */
export async function storesOf({ client, signal }: CommandContext): Promise<readonly StoreStatus[]> {
  try {
    return (await client.stores.list({ signal })).stores
  } catch (error) {
    if (error instanceof ClientError && error.code === 'CONFLICT') return []
    throw error
  }
}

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
export async function waitForStores(context: CommandContext, wait: StoreWait): Promise<readonly StoreStatus[]> {
  const { io, signal } = context
  const line = new WaitLine(io.stderr, wait.json)
  const progress = new StoreProgress()
  let progressAtMs = performance.now()
  try {
    for (;;) {
      const list = await poll(context)
      const pending = list && wait.pending(list.stores)
      if (list !== undefined && pending?.length === 0) return list.stores
      if (pending !== undefined && progress.advance(pending)) progressAtMs = performance.now()
      const names = pending?.map((store) => `${store.name} (${stateText(store)})`).join(', ') ?? 'a majority of main'
      const text = `waiting for ${names}${pending === undefined ? '' : ` ${wait.goal}`}`
      const problems = [...new Set(pending?.flatMap((store) => store.problems))]
      if (performance.now() - progressAtMs > STALLED_MS) {
        const message = [`gave up ${text} after ${STALLED_MS / 1_000} s without progress.`, ...problems].join(' ')
        throw new ClientError('TIMEOUT', message, { outcome: 'unknown', retryable: true })
      }
      await line.show(problems.length === 0 ? text : `${text}: ${problems.join(' ')}`)
      // After an abort, the next poll rejects.
      await pause(POLL_MS, undefined, { signal }).catch(() => {})
    }
  } finally {
    await line.end()
  }
}

/** Resolves with undefined while no node returns the current catalog. */
async function poll({ client, signal }: CommandContext): Promise<StoreList | undefined> {
  try {
    const list = await client.stores.list({ signal })
    return list.current ? list : undefined
  } catch (error) {
    if (error instanceof ClientError && error.retryable) return undefined
    throw error
  }
}
