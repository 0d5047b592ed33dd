// Fetches a reducer's partition of the map outputs from the workers that hold them.
import { open } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { Agent, request } from 'undici'
import { Semaphore } from '../lib/semaphore.ts'
import { JobError } from './job-error.ts'
import { messageOf } from './job-module.ts'
import { runsOf } from './run-file.ts'

/** Timeouts and retries for an unresponsive worker. After the last try, its outputs are considered lost. */
const PATIENCE = { tries: 3, pauseMs: 1_000, connectMs: 5_000, answerMs: 10_000 }
const AT_ONCE = 8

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

export interface Fetching {
  readonly reducer: number
  readonly token: string
  /** Returns false if the worker at this URL has exited, in which case it is not retried. */
  readonly isThere: (url: string) => boolean
  readonly signal: AbortSignal
}

/**
 * Returns the numbers of the map tasks whose outputs are unavailable.
 * @throws {JobError} if a partition cannot be written.
 */
export async function fetchOutputs(outputs: readonly RemoteOutput[], how: Fetching): Promise<readonly number[]> {
  const dispatcher = new Agent({
    connect: { timeout: PATIENCE.connectMs },
    headersTimeout: PATIENCE.answerMs,
    bodyTimeout: PATIENCE.answerMs,
  })
  const places = new Semaphore(AT_ONCE)
  /** Workers that have timed out. They are skipped, so that each of their outputs does not time out in turn. */
  const silent = new Set<string>()
  try {
    const found = await Promise.all(
      outputs.map((output) =>
        places.run(async () => {
          if (silent.has(output.url)) return false
          const answer = await persistently(output, how, dispatcher)
          if (answer === 'silence') silent.add(output.url)
          return answer === 'found'
        }),
      ),
    )
    return outputs.flatMap(({ map }, at) => (found[at] === true ? [] : [map]))
  } finally {
    await dispatcher.destroy()
  }
}

type Answer = 'found' | 'gone' | 'silence'

async function persistently(output: RemoteOutput, how: Fetching, dispatcher: Agent): Promise<Answer> {
  for (let tries = 1; ; tries++) {
    how.signal.throwIfAborted()
    const answer = await fetchOne(output, how, dispatcher)
    if (answer !== 'silence' || tries === PATIENCE.tries || !how.isThere(output.url)) return answer
    await pause(PATIENCE.pauseMs, undefined, { signal: how.signal })
  }
}

async function fetchOne(
  { url, job, name, path }: RemoteOutput,
  { reducer, token, signal }: Fetching,
  dispatcher: Agent,
): Promise<Answer> {
  const file = await open(path, 'w').catch((error: unknown) => refuse(path, error))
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
      await file.appendFile(chunk).catch((error: unknown) => refuse(path, error))
  } catch (error) {
    if (error instanceof JobError || signal.aborted) throw error
    return 'silence'
  } finally {
    await file.close()
  }
  // A valid footer shows that the file is complete. Checksums are verified when it is read.
  return runsOf(path, reducer) === undefined ? 'silence' : 'found'
}

function refuse(path: string, error: unknown): never {
  throw new JobError(`${path} cannot be written: ${messageOf(error)}`, { isFinal: false })
}
