// The environment in which manual pages run: a directory that resembles a clone, its tools, dedicated ports, and the
// quick start cluster if a page needs one. Several pages may use it in sequence.
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { request } from 'undici'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import type { ClusterStatus } from '../../../src/api/json/status.ts'
import { until } from '../real-cluster.ts'
import { Terminals, type ShellName } from './terminal.ts'

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const LEFT_OUT = new Set(['.git', 'data', 'coverage'])

const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { scripts: { start: string } }

/**
 * Wrappers for the tools. `curl` fails on an error status, so that no rejection goes unnoticed. `quorate` is the built
 * CLI. `npm` supports only `start`, and skips installing and building, because other tests are using the build.
 */
const TOOLS = {
  npm: `[ "$*" = start ] && ${scripts.start.replace('node scripts/build/prepare.mjs && ', '')}`,
  curl: 'PATH="${PATH#*:}" exec curl --silent --show-error --fail-with-body "$@"',
  quorate: `exec '${process.execPath}' '${join(ROOT, 'dist', 'cli', 'quorate.cjs')}' "$@"`,
}

export class Clone {
  /** Its name breaks commands that do not quote paths. */
  readonly folder = mkdtempSync(join(tmpdir(), "quorate's docs-"))
  readonly basePort: number
  #cluster: Terminals | undefined

  constructor(basePort: number) {
    this.basePort = basePort
    for (const entry of readdirSync(ROOT, { withFileTypes: true })) {
      const [from, to] = [join(ROOT, entry.name), join(this.folder, entry.name)]
      if (entry.isFile()) copyFileSync(from, to)
      else if (!LEFT_OUT.has(entry.name)) symlinkSync(from, to)
    }
    const tools = join(this.folder, '.tools')
    mkdirSync(tools)
    for (const [name, script] of Object.entries(TOOLS)) {
      writeFileSync(join(tools, name), `#!/bin/bash\n${script}\n`)
      chmodSync(join(tools, name), 0o755)
    }
  }

  openTerminals(shell: ShellName = 'bash'): Terminals {
    const path = `${join(this.folder, '.tools')}${delimiter}${process.env['PATH'] ?? ''}`
    return new Terminals(shell, this.folder, {
      ...process.env,
      NO_COLOR: '1',
      XDG_CACHE_HOME: join(this.folder, '.cache'),
      PATH: path,
      QUORATE_BASE_PORT: `${this.basePort}`,
      QUORATE_LISTEN: `127.0.0.1:${this.basePort}`,
      QUORATE_PEER_LISTEN: `127.0.0.1:${this.basePort + 1}`,
      QUORATE_ENDPOINTS: this.urls.join(','),
    })
  }

  get urls(): readonly string[] {
    return [0, 10, 20].map((step) => `http://127.0.0.1:${this.basePort + step}`)
  }

  /** Starts a cluster and writes a key, as the quick start does. */
  async startCluster(): Promise<void> {
    this.#cluster = this.openTerminals()
    this.#cluster.open({ kind: 'terminal', text: 'quorate dev', line: 1, language: 'sh', note: '' })
    await this.ready()
    // A new cluster raises its version once all members have connected, which may be shortly after they are ready.
    const url = this.urls[0]!
    await until(`${url} has the newest cluster version`, () => isRaised(url))
    const { statusCode, body } = await request(`${url}/v1/kv/greeting`, { method: 'PUT', body: 'hello' })
    if (statusCode !== 201) throw new Error(`the greeting is not written: ${await body.text()}`)
  }

  /** Waits until every node of the cluster on these ports is serving. */
  async ready(): Promise<void> {
    for (const url of this.urls) await until(`${url} is ready`, () => isReady(url))
  }

  async close(): Promise<void> {
    await this.#cluster?.close()
    rmSync(this.folder, { recursive: true, force: true })
  }
}

const isReady = async (url: string): Promise<boolean> =>
  await request(`${url}/readyz`).then(
    async ({ statusCode, body }) => {
      await body.dump()
      return statusCode === 200
    },
    () => false,
  )

const isRaised = async (url: string): Promise<boolean> => {
  const { body } = await request(`${url}/v1/cluster`)
  const { clusterVersion } = (await body.json()) as ClusterStatus
  return clusterVersion === CLUSTER_VERSION_MAX
}
