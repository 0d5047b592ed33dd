// Relative paths keep their meaning if the application changes its working directory.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeEach, expect, test, vi } from 'vitest'
import { ClientTls } from '../../../src/client/connection/tls.ts'
import { startNode } from '../../../src/index.ts'
import { withAbsolutePaths } from '../../../src/server/config/absolute-paths.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { SETTING_NAMES, settingOf } from '../../../src/server/config/settings.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'

const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-chdir-')))
const moveOn = () => process.chdir(fs.mkdtempSync(join(root, 'cwd-')))
beforeEach(moveOn)
afterAll(() => fs.rmSync(root, { recursive: true, force: true }))

test('a node keeps writing into its own directory', async () => {
  const dataDir = join(process.cwd(), 'data')
  const value = Buffer.alloc(1_000_000, 'x')
  {
    const starting = startNode({ dataDir: 'data' })
    moveOn()
    await using node = await starting
    // These writes need further log segments.
    for (let nth = 0; nth < 12; nth++) await node.client({ timeoutMs: 60_000 }).put(`key/${nth}`, value)
  }
  expect(fs.readdirSync('.')).toEqual([])
  await using again = await startNode({ dataDir })
  expect(await again.client({ timeoutMs: 60_000 }).count({ prefix: 'key/' })).toBe(12)
})

test('no setting leaves a relative path in the configuration', () => {
  const paths = SETTING_NAMES.filter((name) => settingOf(name).kind === 'path')
  for (const name of paths)
    fs.writeFileSync(`relative-${name}`, name === 'jwt-issuers-file' ? '[]' : name.padEnd(40, '0'))
  const flags = Object.fromEntries(paths.map((name) => [name, `relative-${name}`]))
  const { config } = loadConfig({ flags: { ...flags, name: 'n1', 'initial-cluster': 'n1=127.0.0.1:1' }, env: {} })
  expect(JSON.stringify(config)).toContain('"relative-')
  expect(JSON.stringify(withAbsolutePaths(config))).not.toContain('"relative-')
})

test('clients find a renewed certificate, and spread their switch over half of the remaining time', async () => {
  const authority = await CertificateAuthority.create('Test')
  const expiresAtMs = 1_000 * Math.floor(Date.now() / 1_000) + 100_000
  const file = join(process.cwd(), 'client.pem')
  const issue = async (toMs) => {
    const { cert, key } = await authority.issue({
      name: 'app',
      from: new Date(Date.now() - 3_600_000),
      to: new Date(toMs),
    })
    fs.writeFileSync(file, cert + key)
  }
  await issue(expiresAtMs)
  vi.useFakeTimers({ now: expiresAtMs - 100_000, toFake: ['Date', 'performance'] })
  const clients = Array.from({ length: 40 }, () => new ClientTls({ cert: 'client.pem', key: 'client.pem' }))
  moveOn()
  await issue(expiresAtMs + 3_600_000)
  const switches = Array.from({ length: 52 }, () => {
    vi.advanceTimersByTime(1_000)
    return clients.filter((client) => client.takeRenewal()).length
  })
  vi.useRealTimers()
  expect(switches.reduce((sum, count) => sum + count)).toBe(clients.length)
  expect(Math.max(...switches)).toBeLessThan(clients.length / 2)
})
