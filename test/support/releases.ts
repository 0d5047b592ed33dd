// Loads the fixtures in test/system/compatibility: the last release's package, each release's data directories and
// backups, and the content that it read from them.
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { mkdir, readFile, readdir, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { request } from 'undici'
import { CLUSTER_VERSION_MIN } from '../../src/api/cluster-version.ts'
import type { ClusterOptions } from './real-cluster.ts'

export const run = promisify(execFile)
export const ROOT = fileURLToPath(new URL('../..', import.meta.url))
export const FIXTURES = join(ROOT, 'test', 'system', 'compatibility')
const pathOf = (release: string, file: string): string => join(FIXTURES, release, file)

/** The releases that have fixtures, oldest first. */
export const RELEASES = readdirSync(FIXTURES)
  .filter((name) => /^\d+\.\d+\.\d+$/.test(name))
  .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
export const LAST_RELEASE = RELEASES.at(-1)!

/** The cluster version at which a release's fixtures run. A lower one is raised to the minimum when they are opened. */
export const clusterVersionOf = (release: string): number =>
  RELEASES.indexOf(release) >= RELEASES.indexOf('0.14.0') ? 10 : CLUSTER_VERSION_MIN

/**
 * The settings with which the directories were written and must be opened. The cluster token lets a member change its
 * address, and compaction is disabled so that history can be compared.
 */
export const FIXTURE_FLAGS = ['--cluster-token', 'released', '--log-segment-size', '4MiB', '--history-age', '8760h']

/**
 * Unpacks the last release into an existing directory and resolves with its executable. It uses this checkout's
 * dependencies.
 */
export async function unpackRelease(release: string, folder: string): Promise<string> {
  await run('tar', ['-xzf', pathOf(release, 'package.tgz'), '-C', folder])
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'package', 'dist', 'cli', 'quorate.cjs')
}

/** Unpacks the manifest and the type declarations into an existing directory, and resolves with the package's path. */
export async function unpackTypes(release: string, folder: string): Promise<string> {
  await run('tar', ['-xzf', pathOf(release, 'types.tgz'), '-C', folder])
  return join(folder, 'package')
}

/** Unpacks a cluster's data directories into a new directory, and resolves with the options to run nodes on them. */
export async function unpackData(release: string, name: string, folder: string): Promise<ClusterOptions> {
  await mkdir(folder)
  await run('tar', ['-xzf', pathOf(release, `${name}.tgz`), '-C', folder])
  const nodes = (await readdir(folder)).filter((entry) => /^n\d$/.test(entry)).length
  return { nodes, dataDir: (node) => join(folder, node), flags: FIXTURE_FLAGS }
}

type SavedContent = Readonly<Record<string, unknown>>

/** The content that the release itself read from the directories. */
export const savedContent = async (release: string, name: string): Promise<SavedContent> =>
  JSON.parse(await readFile(pathOf(release, `${name}.json`), 'utf8'))

const withoutTimes = (name: string, value: unknown): unknown => (name === 'ttlMs' ? undefined : value)

/** Reads all parts of the state that do not change with time. With `saved`, it reads only the parts that it has. */
export async function contentOf({ url }: { readonly url: string }, saved?: SavedContent): Promise<SavedContent> {
  const read = async (path: string): Promise<Record<string, unknown>> => {
    const { statusCode, body } = await request(`${url}${path}`)
    const text = await body.text()
    if (statusCode === 410 && text.includes('purgedBelow')) return { isPurged: true }
    if (statusCode !== 200) throw new Error(`GET ${path}: ${statusCode} ${text}`)
    return JSON.parse(text, withoutTimes) as Record<string, unknown>
  }
  const now = await read('/v1/kv')
  const past = []
  for (let revision = Number(now['revision']); revision > 0; revision -= 20)
    past.push(await read(`/v1/kv?revision=${revision}`))
  const { leases } = (await read('/v1/leases')) as { leases: { id: string; keyCount: number }[] }
  // The digest also covers what no route exposes: sessions and results stored for retries.
  const { digest } = await read('/v1/digest')
  const history = []
  if (saved === undefined || 'history' in saved)
    for (const key of ['key/7', 'noted', 'purged']) history.push((await read(`/v1/history?key=${key}`))['changes'])
  return {
    ...(history.length === 0 ? {} : { history }),
    now,
    past,
    leases: leases.map(({ id, keyCount }) => ({ id, keyCount })),
    lock: await read('/v1/locks/jobs'),
    election: await read('/v1/elections/boss'),
    digest,
  }
}
