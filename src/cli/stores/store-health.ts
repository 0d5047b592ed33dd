// Reads the health of the stores, and waits for it, on behalf of commands that cover the whole cluster.
import { setTimeout as pause } from 'node:timers/promises'
import { ClientError } from '../../client/index.ts'
import type { StoreList, StoreStatus } from '../../client/index.ts'
import { write } from '../shared/data-io.ts'
import { printable } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'

const POLL_MS = 250
/** Without a terminal, progress is printed at most this often, and only if it has changed. */
const LOG_MS = 5_000
const STALLED_MS = 60_000
const ERASE = '\r\u001B[K'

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
  /** The stores copy data, which may take any time while they have a leader and their machines are up. */
  readonly isCopying?: true
  readonly json: true | undefined
}

/** Polls until no store is pending, and returns all stores. Fails after a minute without progress. */
export async function waitForStores(context: CommandContext, wait: StoreWait): Promise<readonly StoreStatus[]> {
  const { io, signal } = context
  const isShown = io.stderr.isTTY === true && wait.json !== true
  let [fewest, progressAtMs] = [Infinity, performance.now()]
  let logged = { text: '', atMs: performance.now() }
  try {
    for (;;) {
      const list = await poll(context)
      const pending = list && wait.pending(list.stores)
      if (list !== undefined && pending?.length === 0) return list.stores
      const isCopying = wait.isCopying === true && pending?.some((store) => canCopy(store, list!)) === true
      if (isCopying || (pending?.length ?? Infinity) < fewest) progressAtMs = performance.now()
      fewest = Math.min(fewest, pending?.length ?? Infinity)
      const names = pending?.map(({ name, health }) => `${name} (${health})`).join(', ') ?? 'a majority of main'
      const text = `waiting for ${names}${pending === undefined ? '' : ` ${wait.goal}`}`
      const problems = [...new Set(pending?.flatMap((store) => store.problems))]
      if (performance.now() - progressAtMs > STALLED_MS) {
        const message = [`gave up ${text} after ${STALLED_MS / 1_000} s without progress.`, ...problems].join(' ')
        throw new ClientError('TIMEOUT', message, { outcome: 'unknown', retryable: true })
      }
      // A line that wraps could not be erased.
      const line = printable([text, ...problems].join(': ')).slice(0, (io.stderr.columns ?? 80) - 1)
      if (isShown) await write(io.stderr, `${ERASE}${line}`)
      else if (wait.json !== true && text !== logged.text && performance.now() - logged.atMs >= LOG_MS) {
        logged = { text, atMs: performance.now() }
        await write(io.stderr, `${printable(text)}\n`)
      }
      // After an abort, the next poll rejects.
      await pause(POLL_MS, undefined, { signal }).catch(() => {})
    }
  } finally {
    if (isShown) await write(io.stderr, ERASE)
  }
}

const canCopy = (store: StoreStatus, { machines }: StoreList): boolean =>
  store.leader !== null && store.machines.every((name) => machines.some((one) => one.name === name && one.available))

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
