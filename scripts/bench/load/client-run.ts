// Runs the TypeScript client load generator in a separate process.
import { execPath } from 'node:process'
import { fileURLToPath } from 'node:url'
import type { ClientLoadOptions } from './client-load.ts'
import type { LoadResult } from './load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from './requests.ts'
import { runProgram } from './run-program.ts'

const GENERATOR = fileURLToPath(new URL('./client-load.ts', import.meta.url))

const DEFAULTS = {
  callers: 64,
  batch: 128,
  seconds: 5,
  warmsUp: true,
  keys: BENCH_KEYS,
  keyBytes: 0,
  valueBytes: BENCH_VALUE_BYTES,
  rate: 0,
  seed: 1,
} as const

export type ClientLoadRequest = Pick<ClientLoadOptions, 'endpoints' | 'kind'> & Partial<ClientLoadOptions>

/** Calls `onStart` after the warm-up, when the measurement starts. `nodeArguments` are for Node.js itself. */
export async function runClientLoad(
  request: ClientLoadRequest,
  onStart?: () => void,
  nodeArguments: readonly string[] = [],
): Promise<LoadResult> {
  const options: ClientLoadOptions = { ...DEFAULTS, ...request }
  const output = await runProgram(
    execPath,
    [...nodeArguments, '--import', 'tsx', GENERATOR, JSON.stringify(options)],
    onStart,
  )
  return JSON.parse(output.trimEnd().split('\n').at(-1)!) as LoadResult
}
