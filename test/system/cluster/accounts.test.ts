// Enables permissions and rotates tokens in a running cluster. No request may fail, and no secret may leak.
import { execFile } from 'node:child_process'
import { readdir, readFile, rm, writeFile, mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { gunzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { WriteLoad } from '../../support/write-load.ts'

const PEER_SECRET = 'a-secret-that-the-nodes-share-0123456789'

let folder
let cluster
const secrets = [PEER_SECRET]
const seen = []

/** Runs a command with the administrator's token. */
async function quorate(...args) {
  const endpoints = cluster.urls.join(',')
  const env = { ...process.env, QUORATE_ENDPOINTS: endpoints, QUORATE_TOKEN_FILE: join(folder, 'admin.token') }
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [BIN, ...args, '--timeout', '30s'], { env })
  seen.push(stderr)
  return stdout
}

async function tokenOf(...args) {
  const token = (await quorate('auth', ...args)).trim()
  secrets.push(token)
  return token
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-accounts-'))
  await writeFile(join(folder, 'secret'), PEER_SECRET)
  await writeFile(join(folder, 'admin.token'), 'none')
  cluster = await RealCluster.start({
    flags: ['--peer-secret-file', join(folder, 'secret'), '--log-level', 'debug'],
  })
})
afterAll(async () => {
  await cluster?.close()
  await rm(folder, { recursive: true, force: true })
})

it('enabling accounts and rotating tokens fails no client request', async () => {
  const withoutToken = new WriteLoad(cluster.urls, 2, 5)
  await writeFile(join(folder, 'admin.token'), await tokenOf('init'))
  await quorate('auth', 'role', 'writer', '--read', 'load/', '--write', 'load/')
  await quorate('auth', 'account', 'loader', 'writer')
  const tokenFile = join(folder, 'loader.token')
  await writeFile(tokenFile, await tokenOf('token', 'loader'))
  const withToken = new WriteLoad(cluster.urls, 2, 5, { tokenFile })
  await until('writes with a token succeed', () => withToken.acknowledgedCount > 20)
  await withoutToken.stop()
  expect(await quorate('auth', 'list')).toContain('would be rejected')

  await quorate('auth', 'mode', 'enforce')
  const refused = await cluster.nodes[0].http('GET', `/v1/kv/${withToken.firstKey}`)
  expect(refused.status).toBe(401)
  const { tokens } = JSON.parse(await quorate('auth', 'list', '--json'))
  const first = tokens.find(({ account }) => account === 'loader')
  await writeFile(tokenFile, await tokenOf('token', 'loader'))
  await quorate('auth', 'revoke', first.id)
  const before = withToken.acknowledgedCount
  await until('writes with the new token succeed', () => withToken.acknowledgedCount > before + 20)
  await withToken.stop()
  for (const { refusedCount, unknownCount } of [withoutToken, withToken])
    expect([refusedCount, unknownCount]).toEqual([0, 0])
})

it('no secret appears in logs, errors, files, bundles or process lists', async () => {
  await quorate('support', 'bundle', join(folder, 'bundle'))
  seen.push(gunzipSync(await readFile(join(folder, 'bundle'))).toString('latin1'))
  for (const { pid, output, dataDir } of cluster.nodes) {
    seen.push(output, await readFile(`/proc/${pid}/cmdline`, 'latin1'))
    for (const file of await readdir(dataDir, { recursive: true, withFileTypes: true }))
      if (file.isFile()) seen.push(await readFile(join(file.parentPath, file.name), 'latin1'))
  }
  expect(secrets).toHaveLength(4)
  for (const secret of secrets) expect(seen.some((text) => text.includes(secret))).toBe(false)
  // Confirm that the search works: each node stores the hash of a token.
  expect(seen.some((text) => text.includes('loader'))).toBe(true)
})
