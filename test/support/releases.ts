// Earlier releases as test/system/compatibility keeps them: a package that runs, data directories, and what that release found in them.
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
 * Settings of the nodes that wrote the directories, for those that open them. The token lets a member move to another address, and no
 * history is compacted while it is compared.
 */
export const FIXTURE_FLAGS = ['--cluster-token', 'released', '--log-segment-size', '4MiB', '--history-age', '8760h']

/** Unpacks the package into an existing folder and resolves with its executable. It runs with the dependencies of this checkout. */
export async function unpackRelease(release: string, folder: string): Promise<string> {
  await run('tar', ['-xzf', pathOf(release, 'package.tgz'), '-C', folder])
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'package', 'dist', 'cli', 'quorate.cjs')
}

/** Unpacks the data directories of a cluster into a new folder; resolves with the options that run nodes on them. */
export async function unpackData(release: string, name: string, folder: string): Promise<ClusterOptions> {
  await mkdir(folder)
  await run('tar', ['-xzf', pathOf(release, `${name}.tgz`), '-C', folder])
  const nodes = (await readdir(folder)).length
  return { nodes, dataDir: (node) => join(folder, node), flags: FIXTURE_FLAGS }
}

/** What the release itself found in the directories. */
export const savedContent = async (release: string, name: string): Promise<unknown> =>
  JSON.parse(await readFile(pathOf(release, `${name}.json`), 'utf8'))

const withoutTimes = (name: string, value: unknown): unknown => (name === 'ttlMs' ? undefined : value)

/** The whole state, as far as it does not change with time. */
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
  // The digest covers what no route shows: sessions and results that are kept for repeated requests.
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
