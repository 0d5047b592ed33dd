// Loads the fixtures in test/system/compatibility: each earlier release's package, its data directories, and the
// content that it read from them.
import { execFile } from 'node:child_process'
import { mkdir, readFile, readdir, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { ClusterOptions, RealNode } from './real-cluster.ts'

export const run = promisify(execFile)
export const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const pathOf = (release: string, file: string): string => join(ROOT, 'test', 'system', 'compatibility', release, file)

/**
 * The settings with which the directories were written and must be opened. The cluster token lets a member change its
 * address, and compaction is disabled so that history can be compared.
 */
export const FIXTURE_FLAGS = ['--cluster-token', 'released', '--log-segment-size', '4MiB', '--history-age', '8760h']

/**
 * Unpacks the package into an existing directory and resolves with its executable. It uses this checkout's
 * dependencies.
 */
export async function unpackRelease(release: string, folder: string): Promise<string> {
  await run('tar', ['-xzf', pathOf(release, 'package.tgz'), '-C', folder])
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'package', 'dist', 'cli', 'quorate.cjs')
}

/** Unpacks a cluster's data directories into a new directory, and resolves with the options to run nodes on them. */
export async function unpackData(release: string, name: string, folder: string): Promise<ClusterOptions> {
  await mkdir(folder)
  await run('tar', ['-xzf', pathOf(release, `${name}.tgz`), '-C', folder])
  const nodes = (await readdir(folder)).length
  return { nodes, dataDir: (node) => join(folder, node), flags: FIXTURE_FLAGS }
}

/** The content that the release itself read from the directories. */
export const savedContent = async (release: string, name: string): Promise<unknown> =>
  JSON.parse(await readFile(pathOf(release, `${name}.json`), 'utf8'))

const withoutTimes = (name: string, value: unknown): unknown => (name === 'ttlMs' ? undefined : value)

/** Reads all parts of the state that do not change with time. */
export async function contentOf(node: RealNode): Promise<unknown> {
  const read = async (path: string): Promise<Record<string, unknown>> => {
    const response = await node.http('GET', path)
    if (response.status !== 200) throw new Error(`GET ${path}: ${response.status} ${response.text}`)
    return JSON.parse(response.text, withoutTimes) as Record<string, unknown>
  }
  const now = await read('/v1/kv')
  const past = []
  for (let revision = Number(now['revision']); revision > 0; revision -= 20)
    past.push(await read(`/v1/kv?revision=${revision}`))
  const { leases } = (await read('/v1/leases')) as { leases: { id: string; keyCount: number }[] }
  // The digest also covers what no route exposes: sessions and results stored for retries.
  const { digest } = await read('/v1/digest')
  return {
    now,
    past,
    leases: leases.map(({ id, keyCount }) => ({ id, keyCount })),
    lock: await read('/v1/locks/jobs'),
    election: await read('/v1/elections/boss'),
    digest,
  }
}
