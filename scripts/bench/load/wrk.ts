// Closed-loop load on Quorate's HTTP API with wrk. Requests are prepared in a file, which keeps the CPU time of the
// generator low.
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { fileURLToPath } from 'node:url'
import { runProgram } from './run-program.ts'
import type { LoadResult } from './load-result.ts'
import { keyName, randomFrom, Requests, type RequestExtras } from './requests.ts'

export const WRK_INSTALL = 'apt-get install wrk'

const SCRIPT = fileURLToPath(new URL('./prepared.lua', import.meta.url))

export async function isWrkInstalled(): Promise<boolean> {
  try {
    await promisify(execFile)('wrk', ['--version'])
    return true
  } catch (error) {
    // `wrk --version` prints the version and exits with 1.
    return (error as NodeJS.ErrnoException).code !== 'ENOENT'
  }
}

export interface WrkOptions extends RequestExtras {
  /** Directory for the prepared requests, which are written on first use. */
  readonly folder: string
  readonly url: string
  readonly kind: 'put' | 'get'
  readonly keys: number
  readonly prefix?: string
  readonly valueBytes: number
  readonly connections: number
  /** Rounded up, because wrk accepts only whole seconds. */
  readonly seconds: number
  readonly seed: number
}

export async function runWrk(options: WrkOptions): Promise<LoadResult> {
  const { url, connections, seconds, seed } = options
  const args = ['-t1', `-c${connections}`, `-d${Math.ceil(seconds)}s`, '--timeout', '10s', '--latency', '-s', SCRIPT]
  const output = await runProgram('wrk', [...args, url, '--', prepare(options), String(seed)])
  const line = output.split('\n').find((text) => text.startsWith('{'))
  if (line === undefined) throw new Error(`wrk printed no result: ${output.slice(-1_000)}`)
  return JSON.parse(line) as LoadResult
}

function prepare({ folder, kind, keys, prefix, valueBytes, query = '', headers = {} }: WrkOptions): string {
  const identity = JSON.stringify([kind, keys, prefix, valueBytes, query, headers])
  const file = join(folder, `${createHash('sha256').update(identity).digest('hex')}.requests`)
  if (existsSync(file)) return file
  const requests = new Requests('quorate', valueBytes, randomFrom(keys))
  const lines = Array.from({ length: keys }, (_, at) => {
    const request = requests[kind](keyName(at, prefix), { query, headers })
    return `${request.length}\n${request}`
  })
  writeFileSync(file, lines.join(''), 'latin1')
  return file
}
