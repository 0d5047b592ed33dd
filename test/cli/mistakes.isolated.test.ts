// Runs commands with ordinary mistakes against a real node.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { run } from './data-harness.ts'
import { callsWith } from './exit-code-cases.ts'

// This module starts itself as a worker thread, where Node.js 20 cannot load TypeScript.
vi.mock('../../src/mapreduce/task-thread.ts', () => vi.importActual('../../dist/mapreduce/task-thread.js'))

const [home, directory] = [process.cwd(), mkdtempSync(join(tmpdir(), 'quorate-mistakes-'))]
const NODE = {
  name: 'n1',
  'data-dir': 'n1',
  listen: '127.0.0.1:0',
  'peer-listen': '127.0.0.1:0',
  'initial-cluster': 'n1=127.0.0.1:7701',
}
const configWith = (flags) => loadConfig({ flags: { ...NODE, ...flags }, env: {} })
let node

beforeAll(async () => {
  process.chdir(directory)
  node = await startNode(
    configWith({ 'backup-to': 'nfs://backups', 'found-empty': 'yes' }).config,
    pino({ level: 'silent' }),
  )
  process.env.QUORATE_ENDPOINTS = `127.0.0.1:${node.httpAddress.port}`
  process.env.QUORATE_TIMEOUT = '30s'
})
afterAll(async () => {
  await node?.close()
  process.chdir(home)
  rmSync(directory, { recursive: true, force: true })
})

async function quorate(line, options) {
  const { stdout, stderr, exitCode = 0 } = await run(line.split(' '), options)
  return { stdout: stdout.toString(), stderr, exitCode }
}

const ends = (exitCode, text) => ({ exitCode, stderr: expect.stringMatching(text) })

it('txn warns about a repeated field, but not about text that resembles one', async () => {
  const put = (fields) => quorate('txn', { stdin: `{"then":[{"put":{"key":"t",${fields}}},{"get":{"key":"t"}}]}` })
  expect(await put(String.raw`"value":"1","\u0076alue":"2"`)).toMatchObject(ends(0, /^warning: the field "value".*\n$/))
  expect((await quorate('get t')).stdout).toBe('2')
  expect(await put(String.raw`"value":"\"key\":}\\"`)).toMatchObject(ends(0, /^$/))
})

describe('a revert', () => {
  let flags
  beforeAll(async () => {
    for (const key of ['app/port', 'app/counters/a', 'app/both', 'app/both/a', 'app/was', 'app/was/a', 'gone/a'])
      await quorate(`put ${key} 1`)
    const { revision } = JSON.parse((await quorate('del app/was --json')).stdout)
    for (const line of ['del gone/a', 'put app/counters/a 2']) await quorate(line)
    flags = `--to r${revision - 1} --dry-run --json`
  })

  it.each([
    ['app', 'app/'],
    ['app/*', 'app/'],
    ['gone', 'gone/'],
    ['app/ --except app/port app/counters', 'app/counters/'],
  ])('of %s suggests the prefix %s', async (words, prefix) => {
    const { exitCode, stderr } = await quorate(`revert ${words} ${flags}`)
    expect([exitCode, JSON.parse(stderr).warning]).toEqual([0, expect.stringMatching(`the prefix ${prefix}$`)])
  })

  it('diff gives the same advice', async () => {
    expect(await quorate('diff app --since r1')).toMatchObject(ends(0, /^warning: .* the prefix app\/\n/))
    for (const name of ['app/both', 'never'])
      expect(await quorate(`diff ${name} --since r1`)).toMatchObject(ends(0, /^since/))
  })

  it.each(['app/both', 'app/was', 'never', 'app/ --except app/counters/ app/both app/was app/never'])(
    'of %s does not warn',
    async (words) => expect(await quorate(`revert ${words} ${flags}`)).toMatchObject(ends(0, /^$/)),
  )
})

it.each(['backup-keep', 'history-age'])('--%s 6M warns that it means minutes', (name) => {
  expect(configWith({ [name]: '6M' }).warnings).toEqual([
    `--${name} is 6M, which means minutes, not months; write 6m or 180d`,
  ])
  for (const value of ['6m', '6MIN', '1H30M'])
    expect(configWith({ [name]: value, 'store-wait': '1M' }).warnings).toEqual([])
})

it('the confirmation of a role names each grant that covers every key', async () => {
  expect(await quorate('auth role web --read a/ --write=')).toEqual({
    stdout: 'web set; --write covers every key\n',
    stderr: '',
    exitCode: 0,
  })
})

const held = async () => (await (await fetch(`http://${process.env.QUORATE_ENDPOINTS}/v1/locks`)).json()).locks

it('lock list says that it takes a lock, which can be found and released as the manual says', async () => {
  const holding = quorate('lock list --ttl 3s')
  await expect.poll(held).toHaveLength(1)
  await quorate(`lease revoke ${(await held())[0].holder.lease}`)
  expect(await holding).toMatchObject(ends(1, /^warning: list is not a subcommand.*was lost/s))
  expect(await quorate('lock list -- true')).toMatchObject(ends(0, /^$/))
})

describe('backup', () => {
  it.each(['gs://b/p/', 'S3://b/', 's3:/b/', 'file:///b/', 'az://b --all-stores'])('rejects %s', async (target) => {
    expect(await quorate(`backup ${target}`)).toMatchObject(ends(2, /only supported URL/))
    expect(readdirSync('.')).not.toContain(target.split('/')[0])
  })

  it('warns that a destination in the form of scp is local', async () => {
    expect(await quorate('backup ada@nas:today')).toMatchObject(ends(0, /^warning: .* local path.*\n$/))
    expect(await quorate('backup ./ada@nas:today')).toMatchObject(ends(0, /^$/))
  })

  it('a node with such a URL starts, but warns', () => {
    expect(configWith({ 'backup-to': 'gs://b' }).warnings).toEqual([expect.stringContaining('local directory')])
    for (const to of ['s3://b', 'C:/b', './gs://b']) expect(configWith({ 'backup-to': to }).warnings).toEqual([])
  })

  it('doctor names such a node', async () => {
    expect((await quorate('doctor')).stdout).toContain('note: --backup-to has an unsupported URL scheme on n1')
  })

  it('never overwrites its key, and takes no backup for a key', async () => {
    // A random key can start like a compressed file.
    const key = Buffer.concat([Buffer.of(0x1f, 0x8b), randomBytes(30)])
    writeFileSync('key', key)
    symlinkSync('key', 'link')
    for (let i = 0; i < 2; i++) expect(await quorate('backup today --key-file key')).toMatchObject(ends(0, /^$/))
    writeFileSync('today.gz', gzipSync(readFileSync('today')))
    for (const files of ['key today', 'key today.gz', 'new/ today', '- today', './key key', 'link key', 'key link'])
      expect(await quorate(`backup ${files.replace(' ', ' --key-file ')}`), files).toMatchObject(ends(2, /--key-file/))
    expect(readFileSync('key')).toEqual(key)
  })

  it('does not advise overwriting a short key', async () => {
    writeFileSync('short', 'short')
    expect(await quorate('backup today --key-file short')).toMatchObject(ends(2, /-out NEW_FILE/))
  })
})

describe('if the output fails', () => {
  const full = { write: (_, done) => done(new Error('no space left')), on() {}, off() {} }
  const READS =
    /^(?:get|log|diff|export|status|cluster|clients|locks|support|backup|\w+ (?:list|self|status|balance)|member add)\b|--dry-run/
  // These print nothing, or do not use the client.
  const calls = callsWith((name) => name).filter(([words]) => !words.includes('--') && !words.includes('--check'))

  async function failureOf(line, stdin) {
    const { exitCode, stderr } = await quorate(`${line} --json`, { stdout: full, stdin })
    return [exitCode, JSON.parse(stderr).error.outcome]
  }

  beforeAll(async () => {
    writeFileSync('export', '{"imported":"1"}')
    writeFileSync('job.mjs', 'export const map = () => []\nexport const reduce = () => {}\n')
    writeFileSync('pruned', '{"p/a":"1"}')
    for (const line of ['put a text', 'put none-listed 1', 'backup backup']) await quorate(line)
  })

  it.each([
    ...calls.flatMap(([words, exitCode]) => (exitCode === 0 && words[0] !== 'support' ? [words.join(' ')] : [])),
    'import pruned --prune p/ --dry-run',
    'import pruned --prune p/',
    'revert p/ --to r1 --dry-run',
    'del --prefix p/ --batches',
    'compact 1',
    'transfer-leader n1',
    'lock held',
    'mapreduce job.mjs export --output result',
    'restore backup --data-dir restored --name n1 --copy',
  ])('%s reports whether it may have changed something', async (line) => {
    expect(await failureOf(line)).toEqual(READS.test(line) ? [1, 'not-applied'] : [6, 'unknown'])
  })

  it('a transaction counts only if its branch writes', async () => {
    const put = '[{"put":{"key":"t","value":"1"}}]'
    for (const [branches, expected] of [
      [`"then":${put}`, [1, 'not-applied']],
      ['"else":[{"get":{"key":"t"}}]', [1, 'not-applied']],
      [`"else":[{"txn":{"then":${put}}}]`, [6, 'unknown']],
    ])
      expect(await failureOf('txn', `{"if":[{"key":"a","version":0}],${String(branches)}}`)).toEqual(expected)
    expect(await failureOf('put a 1 --if-absent')).toEqual([4, 'not-applied'])
  })

  it('the exit code is right even without stderr', async () => {
    expect((await quorate('add once', { stdout: full, stderr: full })).exitCode).toBe(6)
    expect(await quorate('add once -m a -m b', { stderr: full })).toMatchObject({ exitCode: 0, stdout: '2\n' })
  })

  it('a pruning import still prints its undo', async () => {
    expect(await quorate('import pruned --prune p/', { stdout: full })).toMatchObject(ends(6, /quorate revert/))
  })
})

it('a partial import keeps its exit code, but does not say not-applied', async () => {
  const [entry] = (await quorate('export --prefix t')).stdout.split('\n')
  const result = await quorate('import - --from-prefix t --to-prefix u --json', { stdin: `${entry}\n` })
  expect(result).toMatchObject(ends(1, /"INCOMPLETE".*"outcome":"unknown"/))
})
