// Runs commands with ordinary mistakes against a real node.
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { run } from './data-harness.ts'
import { callsWith } from './exit-code-cases.ts'

const [home, directory] = [process.cwd(), mkdtempSync(join(tmpdir(), 'quorate-mistakes-'))]
const NODE = {
  name: 'n1',
  'data-dir': 'n1',
  listen: '127.0.0.1:0',
  'peer-listen': '127.0.0.1:0',
  'initial-cluster': 'n1=127.0.0.1:7701',
}
const configWith = (flags) => loadConfig({ flags: { ...NODE, ...flags }, env: {} })
const start = (flags) => startNode(configWith(flags).config, pino({ level: 'silent' }))
let node

beforeAll(async () => {
  process.chdir(directory)
  node = await start({})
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

it('txn rejects a repeated field, but not text that resembles one', async () => {
  const put = (fields) => quorate('txn', { stdin: `{"then":[{"put":{"key":"t",${fields}}},{"get":{"key":"t"}}]}` })
  expect(await put(String.raw`"value":"1","\u0076alue":"2"`)).toMatchObject(ends(2, /the field "value" is repeated/))
  expect((await quorate('get t')).exitCode).toBe(3)
  expect(await put(String.raw`"value":"\"key\":}\\"`)).toMatchObject(ends(0, /^$/))
})

describe('a revert', () => {
  let flags
  beforeAll(async () => {
    for (const key of ['app/port', 'app/counters/a', 'app/both', 'app/both/a', 'app/was', 'app/was/a', 'gone/a'])
      await quorate(`put ${key} 1`)
    const { revision } = JSON.parse((await quorate('del app/was --json')).stdout)
    for (const line of ['del gone/a', 'put app/counters/a 2']) await quorate(line)
    flags = `--to r${revision - 1} --dry-run`
  })

  it.each([
    ['app', 'app/'],
    ['app/*', 'app/'],
    ['gone', 'gone/'],
    ['app/ --except app/port app/counters', 'app/counters/'],
  ])('of %s suggests the prefix %s', async (words, prefix) => {
    expect(await quorate(`revert ${words} ${flags}`)).toMatchObject(ends(2, `the prefix "${prefix}"`))
  })

  it('diff gives the same advice', async () => {
    expect(await quorate('diff app --since r1')).toMatchObject(ends(2, /the prefix "app\/"/))
    for (const name of ['app/both', 'never'])
      expect(await quorate(`diff ${name} --since r1`)).toMatchObject(ends(0, /^since/))
  })

  it.each([
    ['app/ --except app/never', '--except app/never matches no key'],
    ['app/ --except app/countrs/', '--except app/countrs/ matches no key'],
    ['app/ --except counters/', 'is outside the reverted keys'],
    ['app/ --except=', 'is outside the reverted keys'],
    ['--prefix=', 'pass --all'],
  ])('of %s is rejected', async (words, text) => {
    expect(await quorate(`revert ${words} ${flags}`)).toMatchObject(ends(2, text))
  })

  it.each(['app/both', 'app/was', 'gone/', 'never', 'never/', '--all', 'app/ --except app/counters/ app/both app/was'])(
    'of %s is accepted',
    async (words) => expect(await quorate(`revert ${words} ${flags}`)).toMatchObject(ends(0, /^reverting/)),
  )
})

it.each(['backup-keep', 'history-age'])('--%s needs a unit that cannot mean months', (name) => {
  expect(() => configWith({ [name]: '6M' })).toThrow('M could mean months')
  writeFileSync('bare.json', JSON.stringify({ [name]: 30 }))
  expect(() => configWith({ config: 'bare.json' })).toThrow('must be a time with its unit')
  for (const value of ['6m', '6MIN', '1H30M']) expect(configWith({ [name]: value }).warnings).toEqual([])
})

const send = (method, path, body) => fetch(`http://${process.env.QUORATE_ENDPOINTS}${path}`, { method, body })
const remove = (fields) => ['POST', '/v1/txn', `{"if":[{"key":"none","version":1}],"then":[{"delete":{${fields}}}]}`]

describe('an empty variable never means every key', () => {
  const grant = '"roles":{"wide":{"grants":[{"prefix":"","allow":["read"]}]}}'

  it.each([
    'del --prefix=',
    'del --prefix= --to m',
    'del --from=',
    'del --from= --to m',
    'del --from a --to=',
    'del --from AA --key64',
  ])('in %s', async (line) => expect(await quorate(line)).toMatchObject(ends(2, /pass --all/)))

  it.each([
    ['DELETE', '/v1/kv?prefix='],
    ['DELETE', '/v1/kv?prefix=&all='],
    ['DELETE', '/v1/kv?from=%00&all=false'],
    ['DELETE', '/v1/kv?prefix=&from=m'],
    remove('"prefix":""'),
    remove('"prefix":"","to":"m"'),
    ['POST', '/v1/revert', '{"prefix":"","to":"r1"}'],
    ['POST', '/v1/auth', `{${grant}}`],
  ])('in %s %s %s', async (...request) => {
    const response = await send(...request)
    expect([response.status, (await response.json()).detail]).toEqual([400, expect.stringContaining('set all to true')])
  })

  it.each([remove('"prefix":"","all":true'), remove('"all":true'), ['POST', '/v1/auth', `{${grant},"all":true}`]])(
    'unless it has all, as in %s %s %s',
    async (...request) => expect((await send(...request)).status).toBe(200),
  )

  it('in a role', async () => {
    expect(await quorate('auth role web --remove')).toMatchObject(ends(2, /no role named web/))
    expect(await quorate('auth role web --read a/ --write=')).toMatchObject(ends(2, /pass --write-all/))
    expect(await quorate('auth role web --read a/*')).toMatchObject(ends(2, /omit the \*/))
    expect(await quorate('auth role web --read a/ --write-all')).toMatchObject({ stdout: 'web set\n', exitCode: 0 })
    expect(await quorate('auth role web --read a/')).toMatchObject(ends(0, /auth role web --read a\/ --write-all/))
  })
})

it('purge rejects a prefix or a typo, unless it is forced', async () => {
  await quorate('put secrets/db 1')
  for (const key of ['secrets/', 'secrets/bd']) expect(await quorate(`purge ${key}`)).toMatchObject(ends(2, /--force/))
  expect((await quorate('purge secrets/bd --force')).exitCode).toBe(0)
})

it('store create rejects --output if the store would get no token', async () => {
  expect(await quorate('store create a --output a.token')).toMatchObject(ends(2, /--output has no effect/))
})

it('member remove rejects a name that is not a member', async () => {
  expect(await quorate('member remove n9')).toMatchObject(ends(2, /no member named n9; nothing was removed/))
})

it('get sends no control sequence to a terminal, and the exact bytes to a pipe', async () => {
  const value = '\u001b]0;title\u0007\u009b2J\rover\r\n\té👩‍💻'
  await quorate('put escapes -', { stdin: value })
  await quorate('put binary -', { stdin: Buffer.of(0x9b, 0xff) })
  expect((await quorate('get escapes')).stdout).toBe(value)
  expect((await quorate('get escapes', { isTTY: true })).stdout).toBe('\\x1b]0;title\\x07\\x9b2J\\x0dover\r\n\té👩‍💻\n')
  for (const line of ['get escapes --json', 'get --prefix escapes --json']) {
    const { stdout } = await quorate(line)
    expect([JSON.parse(stdout).value, stdout.includes('\u009b')]).toEqual([value, false])
  }
  expect((await quorate('get binary', { isTTY: true })).stdout).toBe('base64url:m_8\n')
})

const importOf = (text, flags = '') => {
  writeFileSync('input', text)
  return quorate(`import input --dry-run ${flags}`.trim())
}

describe('import', () => {
  it.each([
    ['draft', 'live/', /double slash/],
    ['draft/', 'live', /lose that slash/],
    ['other/', 'live/', /no key of the input has the prefix/],
    ['draft/', 'café', /lose that slash/],
  ])('rejects the renaming of %s to %s', async (from, to, text) => {
    expect(await importOf('{"draft/a":"1"}', `--from-prefix=${from} --to-prefix=${to}`)).toMatchObject(ends(2, text))
  })

  it.each([
    ['', 'live/'],
    ['draft/', ''],
    ['draft/', 'live:'],
    ['draft', 'live'],
  ])('accepts the renaming of "%s" to "%s"', async (from, to) => {
    expect(await importOf('{"draft/a":"1"}', `--from-prefix=${from} --to-prefix=${to}`)).toMatchObject(ends(0, /^$/))
  })

  it.each([
    ['{"header":{"title":"Shop"}}', /"header" must be .* --nested/],
    ['{"header":{"revision":3},"language":"en"}', /--nested/],
    ['{"language":"en","kvs":[]}', /--nested/],
    ['{"key":"abc","host":"h"}', /--nested/],
    ['{\n  "cert": "A",\n  "key": "B"\n}', /member named "key".*--nested/],
    ['{"key":"a","value":"1"}\n{"key":"b","value":"1"}\n{"key":"a","value":"2"}', /key a .* different values/],
    ['[{"key":"a","value":"1"},{"key64":"YQ","value":"2"}]', /key a .* different values/],
  ])('names the cause for %j', async (text, cause) => expect(await importOf(text)).toMatchObject(ends(2, cause)))

  it('accepts an empty export of etcd, equal duplicates, and different ones that it skips', async () => {
    expect((await importOf('{"header":{"cluster_id":1,"revision":"2"}}')).stdout).toMatch(/^0 keys/)
    const entries = ['in/a 1', 'out 1', 'in/a 1', 'out 2'].map((text) =>
      text.replace(/(.+) (.)/, '{"key":"$1","value":"$2"}'),
    )
    expect(await importOf(entries.join('\n'), '--prefix in/')).toMatchObject(ends(0, /^$/))
  })
})

it('lock list is not taken for a lock, unless a command follows', async () => {
  expect(await quorate('lock list')).toMatchObject(ends(2, /list is not a subcommand; quorate locks/))
  expect(await quorate('lock list -- true')).toMatchObject(ends(0, /^$/))
})

describe('backup', () => {
  it.each(['gs://b/p/', 'S3://b/', 's3:/b/', 'file:///b/', 'az://b --all-stores'])('rejects %s', async (target) => {
    expect(await quorate(`backup ${target}`)).toMatchObject(ends(2, /only supported URL/))
    expect(readdirSync('.')).not.toContain(target.split('/')[0])
  })

  it('rejects a destination in the form of scp', async () => {
    expect(await quorate('backup ada@nas:today')).toMatchObject(ends(2, /To use ssh/))
    expect(await quorate('backup ./ada@nas:today')).toMatchObject(ends(0, /^$/))
  })

  it('a node rejects such a URL, unless that directory exists', () => {
    expect(() => configWith({ 'backup-to': 'gs://b' })).toThrow('no other URL is supported')
    for (const to of ['s3://b', 'C:/b', './gs://b']) expect(configWith({ 'backup-to': to }).warnings).toEqual([])
  })

  it('doctor names such a node', async () => {
    // An earlier release has taken this URL for a directory.
    mkdirSync('nfs://backups', { recursive: true })
    const other = await start({ 'data-dir': 'other', 'backup-to': 'nfs://backups', 'found-empty': 'yes' })
    // The first base backup may not be complete.
    onTestFinished(() => other.close().catch((error) => expect(error.name).toBe('ArchiveError')))
    const { stdout } = await quorate(`doctor --endpoints 127.0.0.1:${other.httpAddress.port}`)
    expect(stdout).toContain('note: --backup-to has an unsupported URL scheme on n1')
  })

  it('never overwrites its key, and takes no backup for a key', async () => {
    // A random key can start like a compressed file.
    const key = Buffer.concat([Buffer.of(0x1f, 0x8b), randomBytes(30)])
    writeFileSync('key', key)
    symlinkSync('key', 'link')
    for (let i = 0; i < 2; i++)
      expect(await quorate('backup today --key-file key')).toMatchObject(ends(0, /^encrypted with the key in key,/))
    writeFileSync('today.gz', gzipSync(readFileSync('today')))
    for (const files of ['key today', 'key today.gz', 'new/ today', '- today', './key key', 'link key', 'key link'])
      expect(await quorate(`backup ${files.replace(' ', ' --key-file ')}`), files).toMatchObject(
        ends(2, /--key-file|holds the key/),
      )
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
