// Tests that every command uses the exit codes in docs/reference/cli.md and prints only JSON with --json, with
// and without a running node.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'
import { callsWith, NEED_A_NODE } from './exit-code-cases.ts'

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

const CALLS = callsWith(file)
const LOCAL = /^(?:backup (?:list|verify)|restore|recover|init) /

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
