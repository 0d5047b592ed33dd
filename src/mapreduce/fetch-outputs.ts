// Fetches a reducer's partition of the map outputs from the workers that hold them.
import { open } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { Agent, request } from 'undici'
import { messageOf } from '../lib/errors.ts'
import { ConcurrencyLimiter } from '../lib/concurrency-limiter.ts'
import { JobError } from './job-error.ts'
import { runsOf } from './run-file.ts'

/** Timeouts and retries for an unresponsive worker. After the last try, its outputs are considered lost. */
const RETRY = { tries: 3, pauseMs: 1_000, connectMs: 5_000, responseMs: 10_000 }
const CONCURRENCY = 8

export interface RemoteOutput {
  /** The number of the map task. */
  readonly map: number
  /** URL of the worker that holds the output. */
  readonly url: string
  readonly job: string
  /** File name on that worker. */
  readonly name: string
  /** Local path to write the partition to. */
  readonly path: string
}

export interface OutputFetchOptions {
  readonly reducer: number
  readonly token: string
  /** Returns false if the worker at this URL has exited. Requests to such a worker are not retried. */
  readonly isAlive: (url: string) => boolean
  readonly signal: AbortSignal
}

/**
 * Returns the numbers of the map tasks whose outputs are unavailable.
 * @throws {JobError} if a partition cannot be written.
 */
export async function fetchOutputs(
  outputs: readonly RemoteOutput[],
  options: OutputFetchOptions,
): Promise<readonly number[]> {
  const dispatcher = new Agent({
    connect: { timeout: RETRY.connectMs },
    headersTimeout: RETRY.responseMs,
    bodyTimeout: RETRY.responseMs,
  })
  const slots = new ConcurrencyLimiter(CONCURRENCY)
  /** Workers that have timed out. They are skipped, so that each of their outputs does not time out in turn. */
  const unresponsive = new Set<string>()
  try {
    const found = await Promise.all(
      outputs.map((output) =>
        slots.run(async () => {
          if (unresponsive.has(output.url)) return false
          const result = await fetchWithRetries(output, options, dispatcher)
          if (result === 'silence') unresponsive.add(output.url)
          return result === 'found'
        }),
      ),
    )
    return outputs.flatMap(({ map }, at) => (found[at] === true ? [] : [map]))
  } finally {
    await dispatcher.destroy()
  }
}

type FetchResult = 'found' | 'gone' | 'silence'

async function fetchWithRetries(
  output: RemoteOutput,
  options: OutputFetchOptions,
  dispatcher: Agent,
): Promise<FetchResult> {
  for (let tries = 1; ; tries++) {
    options.signal.throwIfAborted()
    const result = await fetchOne(output, options, dispatcher)
    if (result !== 'silence' || tries === RETRY.tries || !options.isAlive(output.url)) return result
    await sleep(RETRY.pauseMs, undefined, { signal: options.signal })
  }
}

async function fetchOne(
  { url, job, name, path }: RemoteOutput,
  { reducer, token, signal }: OutputFetchOptions,
  dispatcher: Agent,
): Promise<FetchResult> {
  const file = await open(path, 'w').catch((error: unknown) => throwWriteError(path, error))
  try {
    const { statusCode, body } = await request(`${url}/outputs/${job}/${name}/${reducer}`, {
      dispatcher,
      headers: { authorization: `Bearer ${token}` },
      signal,
    })
    if (statusCode !== 200) {
      await body.dump()
      return statusCode < 500 ? 'gone' : 'silence'
    }
    for await (const chunk of body as AsyncIterable<Uint8Array>)
      await file.appendFile(chunk).catch((error: unknown) => throwWriteError(path, error))
  } catch (error) {
    if (error instanceof JobError || signal.aborted) throw error
    return 'silence'
  } finally {
    await file.close()
  }
  // A valid footer shows that the file is complete. Checksums are verified when it is read.
  return runsOf(path, reducer) === undefined ? 'silence' : 'found'
}

function throwWriteError(path: string, error: unknown): never {
  throw new JobError(`${path} cannot be written: ${messageOf(error)}`, { isFinal: false })
}
