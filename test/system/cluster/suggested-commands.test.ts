// Runs the commands that hints, undo messages and `doctor` print for an additional store that enforces accounts.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-suggested-'))
const tokenFile = join(directory, 'orders.token')
let cluster: StoreCluster

async function inMain(...words: string[]): Promise<string> {
  const { stdout, stderr } = await run([...words, '--endpoints', cluster.machines[0].url, '--timeout', '30s'])
  return stdout.toString() + stderr
}

const inOrders = (...words: string[]) => inMain(...words, '--store', 'orders', '--token-file', tokenFile)

/** Runs the command that `pattern` finds in the output, as a shell would split it. */
async function paste(output: string, pattern = /quorate (.*)/, ...more: string[]): Promise<string> {
  const [, line] = pattern.exec(output) ?? []
  expect(line, output).toContain('--endpoints')
  const words = execFileSync('sh', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1)
  const { stdout, stderr, exitCode } = await run([...words, ...more, '--timeout', '30s'])
  expect(exitCode, `${line}: ${stderr}`).toBe(0)
  return stdout.toString()
}

/** Selects the store with variables that are set for only this command. */
const withKey = async (command: string, ...operands: string[]) => {
  vi.stubEnv('QUORATE_ENDPOINTS', cluster.machines[0].url).stubEnv('QUORATE_STORE', 'orders')
  const { stderr } = await run([command, '--token-file', tokenFile, '--', ...operands])
  vi.unstubAllEnvs()
  return stderr
}

beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: 1 })
  await inMain('store', 'create', 'orders', '--on', 'n1')
  await inMain('put', 'cache/a', 'of main')
  await paste(await inMain('auth', 'init', '--store', 'orders', '--output', tokenFile), /"quorate (.*)"/)
})

afterEach(async () => {
  vi.unstubAllEnvs()
  expect(await inMain('get', '--prefix', '')).toBe('cache/a\tof main\n')
})

afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true })
})

test.each(['cache', "-it's $HOME", 'a\tb', '--json'])('the hints for the prefix %j reach its keys', async (name) => {
  await withKey('put', `${name}/a`, 'of orders')
  expect(await paste(await withKey('get', `${name}/`))).toContain('of orders')
  expect(await paste(await withKey('log', name), undefined, '--values')).toContain('of orders')
  expect(await paste(await withKey('del', `${name}*`))).toContain('1 key deleted')
})

test('the undo of a change of permissions restores them', async () => {
  await inOrders('auth', 'role', 'web', '--read', 'a b/')
  await inOrders('auth', 'account', 'shop', 'web')
  const before = await inOrders('auth', 'list')
  await paste(await inOrders('auth', 'role', 'web'))
  await paste(await inOrders('auth', 'account', 'shop'))
  expect(await inOrders('auth', 'list')).toBe(before)
})

test("the commands in a node's errors reach the store, or main if they must", async () => {
  expect(await paste(await inOrders('auth', 'token', 'nobody'), /quorate (.*) shows/)).toContain('mode: enforce')
  expect(await paste(await inMain('get', 'a', '--store', 'ordres'), /quorate (.*) shows/)).toContain('orders')
})

test('the remedies of doctor work, and do not change the members of main', async () => {
  const findings = await inOrders('doctor')
  expect(findings).not.toContain('member add')
  const output = findings.replace('DIRECTORY', directory)
  expect(await paste(output, /quorate (.*) from cron/, '--store-tokens', directory)).toMatch(/^main: .*\norders: /)
})

test.each(['create spare --on n1', 'drop spare --yes'])('store %s exits with 6 if its output fails', async (line) => {
  const stdout = { write: (text, done) => done(text === '' ? null : new Error('no space left')), on() {}, off() {} }
  const flags = ['--endpoints', cluster.machines[0].url, '--timeout', '30s']
  expect(await run(['store', ...line.split(' '), ...flags], { stdout })).toMatchObject({ exitCode: 6 })
})

test('the advice after restoring a copy does not reach the original', async () => {
  vi.stubEnv('QUORATE_ENDPOINTS', cluster.machines[0].url)
  const restore = async (name, ...flags) => {
    const file = join(directory, `${name}.copy`)
    const { stdout, stderr } = await run([
      'restore',
      file,
      '--copy',
      '--name=copy',
      '--data-dir',
      `${file}.data`,
      ...flags,
    ])
    return stdout.toString() + stderr
  }
  await inOrders('backup', join(directory, 'orders.copy'))
  expect(await restore('orders', '--from', 'orders')).toContain('auth list --store main --endpoints URL_OF_THE_COPY"')
  await inMain('backup', join(directory, 'main.copy'), '--store', 'main')
  expect(await restore('main')).toContain('orders. In the copy, drop')
})
