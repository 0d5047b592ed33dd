// Tests that every command uses the exit codes in docs/guides/command-line.md and prints only JSON with --json, with
// and without a running node.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { buildProgram } from '../../src/cli/main.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-exit-codes-'))
const file = (name) => join(directory, name)
let node
let endpoint
let nobody

beforeAll(async () => {
  // `mapreduce` and `worker` write a marker file into the current directory.
  vi.spyOn(process, 'cwd').mockReturnValue(directory)
  nobody = await refusedEndpoint()
  const flags = { name: 'n1', 'data-dir': file('n1'), listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0' }
  const { config } = loadConfig({ flags: { ...flags, 'initial-cluster': 'n1=127.0.0.1:7701' }, env: {} })
  node = await startNode(config, pino({ level: 'silent' }))
  endpoint = `http://127.0.0.1:${node.httpAddress.port}`
  writeFileSync(file('txn'), '{"if":[{"key":"a","version":0}],"then":[{"get":{"key":"a"}}]}')
  writeFileSync(file('words.mjs'), 'export const map = () => {}\nexport const reduce = () => {}\n')
  writeFileSync(file('text'), 'text')
  await run(['put', 'a', 'text', '--endpoints', endpoint])
  await run(['export', '--output', file('export'), '--endpoints', endpoint])
  await run(['backup', file('backup'), '--endpoints', endpoint])
})
afterAll(async () => {
  await node?.close()
  rmSync(directory, { recursive: true, force: true })
})

const NONE = '00000000000000ff'

/** The arguments and the expected exit code. Each command runs with and without --json. */
const CALLS = [
  [['put', 'b', '1'], 0],
  [['put', 'a', '1', '--if-absent'], 4],
  [['get', 'a'], 0],
  [['get', 'none'], 3],
  [['get', '--prefix', 'none'], 0],
  [['get'], 2],
  [['get', 'a', '--revision', '999999'], 2],
  [['del', 'none'], 0],
  [['del', 'none', '--if-exists'], 4],
  [['del', '--prefix', 'none'], 0],
  [['add', 'number'], 0],
  [['add', 'a'], 1],
  [['append', 'journal', 'x'], 0],
  [['append', 'a', 'x', '--if-revision', '1'], 4],
  [['txn', file('txn')], 4],
  [['txn', file('none')], 2],
  [['log', 'a'], 0],
  [['log', 'a', '--since', 'tomorrow'], 2],
  [['diff', 'a', '--since', 'r1'], 0],
  [['diff', 'a'], 2],
  [['revert', 'none/', '--to', 'r1', '--yes'], 0],
  [['revert', '--to', 'r1', '--yes'], 2],
  [['lease', 'grant', '30s'], 0],
  [['lease', 'list'], 0],
  [['lease', 'keep-alive', NONE], 3],
  [['lease', 'revoke', NONE], 3],
  [['lease', 'show', NONE], 3],
  [['lock', 'l', '--', 'true'], 0],
  [['lock', 'l', '--', 'false'], 1],
  [['elect', 'l', '--', 'true'], 0],
  [['compact', '999999'], 2],
  [['purge', 'b'], 0],
  [['purge'], 2],
  [['export', '--prefix', 'a'], 0],
  [['import', file('export')], 0],
  [['import', file('none')], 2],
  [['status'], 0],
  [['status', '--check'], 0],
  [['cluster'], 0],
  [['member', 'list'], 0],
  [['member', 'add', 'n2'], 0],
  [['member', 'replace', 'none'], 3],
  [['member', 'distrust', 'none'], 3],
  [['member', 'promote', 'none'], 3],
  [['member', 'cancel'], 0],
  [['member', 'demote', 'none'], 3],
  [['store', 'list'], 0],
  [['store', 'balance'], 0],
  [['store', 'create', 'orders'], 1],
  [['store', 'create', 'Orders'], 2],
  [['store', 'move', 'none', 'n1', 'n2'], 3],
  [['store', 'adopt', 'none'], 3],
  [['store', 'drop', 'none', '--yes'], 3],
  [['get', 'a', '--store', 'none'], 3],
  [['auth', 'list'], 0],
  [['auth', 'self'], 0],
  [['auth', 'account', 'a', '--remove'], 3],
  [['auth', 'token', 'none'], 3],
  [['auth', 'role', 'r', '--read', 'a/'], 0],
  [['auth', 'revoke', 'none'], 2],
  [['auth', 'mode', 'off'], 0],
  [['support', 'bundle', file('bundle')], 0],
  [['transfer-leader', 'none'], 3],
  [['upgrade', 'status'], 0],
  [['upgrade', 'finish'], 0],
  [['backup', file('other')], 0],
  [['backup', file('text'), '--all-stores'], 1],
  [['backup', 'list', file('none')], 1],
  [['backup', 'verify', file('backup')], 0],
  [['backup', 'verify', file('text')], 1],
  [['restore', file('text'), '--data-dir', file('restored'), '--name', 'n1', '--copy'], 1],
  [['recover', file('none')], 1],
  [['mapreduce', file('none.mjs'), file('text'), '--output', file('result')], 2],
]

/** With a running node, these commands run until Ctrl-C, depend on the machine, or interfere with the other cases. */
const NEED_A_NODE = [['watch'], ['top'], ['worker'], ['doctor'], ['auth', 'init'], ['member', 'remove', 'n2']]

const LOCAL = /^(?:backup (?:list|verify)|restore|recover) /

/** Flags go before `--`, because later arguments belong to another program. */
async function codesOf(words, flags) {
  const end = words.indexOf('--')
  const call = (...more) =>
    run(end < 0 ? [...words, ...flags, ...more] : [...words.slice(0, end), ...flags, ...more, ...words.slice(end)])
  const plain = await call()
  const json = await call('--json')
  const lines = `${json.stdout.toString()}\n${json.stderr}`.split('\n').filter((line) => line !== '')
  for (const line of lines) expect(() => JSON.parse(line), line).not.toThrow()
  if (json.exitCode > 0 && json.stderr !== '') expect(JSON.parse(json.stderr)).toHaveProperty('error.code')
  // A command that needs no cluster returns without an explicit exit.
  return [plain, json].map(({ exitCode = 0 }) => exitCode)
}

describe.concurrent('with a running node', () => {
  it.each(CALLS)('%j', async (words, exitCode) => {
    // On a busy machine, the default timeout causes a hedge, after which a rejected write has an unknown outcome.
    const flags = LOCAL.test(`${words.join(' ')} `) ? [] : ['--endpoints', endpoint, '--timeout', '30s']
    expect(await codesOf(words, flags)).toEqual([exitCode, exitCode])
  })
})

const REMOTE_CALLS = [
  ...CALLS.filter(([words, exitCode]) => exitCode !== 2 && !LOCAL.test(`${words.join(' ')} `)),
  ...NEED_A_NODE.map((words) => [words]),
]

describe.each([
  [404, 'application/json', '{"code":"KEY_NOT_FOUND"}'],
  [200, 'text/html', '<h1>Sign in</h1>'],
  [200, 'application/json', '{}'],
])('if only a proxy responds, with %i and %s', (status, type, body) => {
  const proxy = createServer((_, response) => response.writeHead(status, { 'content-type': type }).end(body))
  beforeAll(() => new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve)))
  afterAll(() => void proxy.close())
  it.concurrent.each(REMOTE_CALLS)('%j', async (words) => {
    const flags = ['--endpoints', `http://127.0.0.1:${proxy.address().port}`, '--timeout', '200ms']
    if (words.includes('--')) flags.push('--wait', '200ms')
    // The proxy may have forwarded a write.
    for (const code of await codesOf(words, flags)) expect(code).toBeOneOf(words[0] === 'get' ? [5] : [5, 6])
  })
})

describe.concurrent('without a reachable node', () => {
  it.each(['lock', 'elect'])('%s retries beyond --timeout, until --wait has passed', async (name) => {
    const startMs = performance.now()
    const { exitCode } = await run([name, 'l', '--endpoints', nobody, '--timeout', '100ms', '--wait', '2s'])
    expect(exitCode).toBe(5)
    expect(performance.now() - startMs).toBeGreaterThan(900)
  })

  it.each(REMOTE_CALLS)('%j', async (words) => {
    expect(await codesOf(words, ['--endpoints', nobody])).toEqual([5, 5])
  })
})

it('every command is covered', () => {
  const leaves = (command, path = []) =>
    command.commands.length === 0
      ? [path.join(' ')]
      : command.commands.flatMap((each) => leaves(each, [...path, each.name()]))
  const called = [...CALLS.map(([words]) => words), ...NEED_A_NODE].map((words) => words.join(' '))
  const others = ['serve', 'serve-store', 'dev', 'auth rescue', 'backup create', 'completion', 'complete']
  const missing = leaves(buildProgram()).filter((name) => !called.some((words) => `${words} `.startsWith(`${name} `)))
  expect(missing.sort()).toEqual(others.sort())
})
