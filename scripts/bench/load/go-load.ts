// Builds and runs the load generator with etcd's Go client, from Debian's packages.
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { fileURLToPath } from 'node:url'
import type { LoadResult } from './load-result.ts'
import { runProgram } from './run-program.ts'

const SOURCE = fileURLToPath(new URL('./go', import.meta.url))
const DEBIAN_LIBRARIES = '/usr/share/gocode'
const BUILD_MS_MAX = 300_000

/** Builds the Go package `source`. Returns the path of the program, or the reason why it cannot be built. */
export async function buildGoLoad(
  folder: string,
  source: '.' | './workloads' | './isolation' = '.',
): Promise<{ readonly path: string } | { readonly absent: string }> {
  const workspace = join(folder, 'go')
  mkdirSync(join(workspace, 'src'), { recursive: true })
  const path = join(folder, 'etcd-load')
  const env = {
    ...process.env,
    GO111MODULE: 'off',
    GOFLAGS: '',
    GOPATH: `${workspace}:${DEBIAN_LIBRARIES}`,
    GOTOOLCHAIN: 'local',
  }
  try {
    await promisify(execFile)('go', ['build', '-o', path, source], { cwd: SOURCE, env, timeout: BUILD_MS_MAX })
    return { path }
  } catch (error) {
    const { code, stderr } = error as NodeJS.ErrnoException & { readonly stderr?: string }
    if (code === 'ENOENT') return { absent: 'Go is not installed' }
    return { absent: `it does not build: ${(stderr ?? String(error)).split('\n').slice(0, 3).join(' ')}` }
  }
}

export interface GoLoadOptions {
  readonly endpoint: string
  readonly op:
    | 'put'
    | 'put-if-exists'
    | 'put-with-lease'
    | 'get'
    | 'get-serializable'
    | 'fill'
    | 'list'
    | 'list-keys'
    | 'count'
  /** Names and values of gRPC metadata, in alternation. */
  readonly headers?: readonly string[]
  readonly prefix?: string
  readonly clients?: number
  readonly seconds?: number
  readonly keys?: number
  readonly valueBytes?: number
  readonly batch?: number
  readonly timeoutMs?: number
  readonly seed?: number
}

const FLAGS: Readonly<Record<string, string>> = {
  valueBytes: 'value-bytes',
  timeoutMs: 'timeout-ms',
}

export async function runGoLoad(path: string, options: GoLoadOptions): Promise<LoadResult> {
  const args = Object.entries(options).flatMap(([name, value]) => [
    `-${FLAGS[name] ?? name}`,
    Array.isArray(value) ? value.join(',') : String(value),
  ])
  return JSON.parse(await runProgram(path, args)) as LoadResult
}
