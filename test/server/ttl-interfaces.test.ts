// TTLs and counters through HTTP, the CLI and etcd's API, on a node whose every TTL is a timer on disk.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { expiry } from '../../src/cli/doctor/checks/expiry.ts'
import { Client, op } from '../../src/client/index.ts'
import { run } from '../cli/data-harness.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { holdExpiry } from '../support/held-expiry.ts'
import { setMemoryTtlMax } from '../support/memory-ttl.ts'
import { until } from '../support/real-cluster.ts'
import { bytes, openNode, texts, under } from './etcd/harness.ts'

const HOUR_MS = 3_600_000
const hours = (count) => expect.toSatisfy((ms) => ms <= count * HOUR_MS && ms > (count - 0.5) * HOUR_MS)

let url, etcd, client
beforeAll(async () => {
  const node = await openNode()
  url = `http://127.0.0.1:${node.port}`
  etcd = node.open()
  client = new Client({ endpoints: url, timeoutMs: 60_000 })
  return () => client.close()
})

async function http(method, path, body) {
  const headers = path === '/v1/txn' ? { 'content-type': 'application/json' } : {}
  const response = await fetch(url + path, { method, body, headers })
  const text = await response.text()
  return { status: response.status, ...(/json/.test(response.headers.get('content-type')) && JSON.parse(text)) }
}
const txn = (...then) => http('POST', '/v1/txn', JSON.stringify({ then }))
async function cli(line) {
  const { exitCode, stdout, stderr } = await run([...line.split(' '), '--json', '--endpoints', url])
  const result = JSON.parse(String(stdout) || stderr)
  return { exitCode, ...(result.error ?? result) }
}

describe.each([
  {
    name: 'http',
    keep: (key) => http('PUT', `/v1/kv/${key}?keepTtl`, 'new'),
    touch: (key, ttl) => http('POST', `/v1/kv/${key}?touch${ttl ? `&ttl=${ttl}` : ''}`),
    add: (key, by, ttl) => http('POST', `/v1/kv/${key}?add=${by}&min=0&max=5&ttl=${ttl}`),
    untouched: { status: 404, code: 'KEY_NOT_FOUND' },
  },
  {
    name: 'txn',
    keep: (key) => txn({ put: { key, value: 'new', keepTtl: true } }),
    touch: (key, ttl) => txn({ touch: { key, ttl } }),
    add: (key, by, ttl) => txn({ add: { key, by, min: 0, max: '5', ttl } }).then((one) => one.results?.[0].add ?? one),
    untouched: { status: 200, results: [{ touch: { found: false } }] },
  },
  {
    name: 'cli',
    keep: (key) => cli(`put ${key} new --keep-ttl`),
    touch: (key, ttl) => cli(`touch ${key}${ttl ? ` --ttl ${ttl}` : ''}`),
    add: (key, by, ttl) => cli(`add ${key} ${by} --min 0 --max 5 --ttl ${ttl}`),
    untouched: { exitCode: 3, code: 'KEY_NOT_FOUND' },
  },
])('through $name', ({ name, keep, touch, add, untouched }) => {
  it('a TTL is kept, restarted, changed and removed', async () => {
    const key = `${name}/login`
    expect([await keep(key), await touch(key)]).toMatchObject([{ code: 'KEY_NOT_FOUND' }, untouched])
    await client.put(key, 'old', { ttlMs: HOUR_MS })
    await keep(key)
    await until('some of the TTL has passed', async () => (await client.get(key)).ttlMs < HOUR_MS - 200)
    const startedAtMs = performance.now()
    await touch(key)
    const entry = await client.get(key)
    expect([entry.text(), entry.version, entry.ttlMs]).toEqual(['new', 2, hours(1)])
    expect(entry.ttlMs).toBeGreaterThan(HOUR_MS - 100 - (performance.now() - startedAtMs))
    for (const [ttl, ttlMs] of [
      ['3h', hours(3)],
      ['2h', hours(2)],
      ['none', undefined],
    ]) {
      await touch(key, ttl)
      expect(await client.get(key)).toMatchObject({ value: entry.value, ttlMs })
    }
  })

  it('a counter has bounds, and the TTL of its creation', async () => {
    const key = `${name}/quota`
    expect([await add(key, 2, '2h'), await add(key, 3, '5h')]).toMatchObject([
      { value: '2', ttlMs: hours(2) },
      { value: '5', ttlMs: hours(2) },
    ])
    for (const by of [1, -6])
      expect(await add(key, by, '5h')).toMatchObject({ code: 'OUT_OF_BOUNDS', key, value: '5', ttlMs: hours(2) })
    expect(await add(key, -5, '5h')).toMatchObject({ value: '0' })
  })
})

it.each([
  ['PUT', 'keepTtl&ttl=1h'],
  ['PUT', 'keepTtl&lease=0000000000000001'],
  ['POST', 'touch&ttl=0s'],
  ['POST', 'touch=false'],
  ['POST', 'touch&max=1'],
  ['POST', 'add=1&ttl=none'],
  ['POST', 'add=1&min=2&max=1'],
  ['POST', 'add=1&max=1.5'],
  ['POST', 'add=1&max=9223372036854775808'],
  ['POST', 'max=1'],
])('%s rejects ?%s', async (method, query) => {
  expect(await http(method, `/v1/kv/invalid?${query}`)).toMatchObject({ status: 400, code: 'BAD_PARAMETER' })
})

it.each([
  [{ put: { key: 'invalid', value: '', keepTtl: true, ttl: '1h' } }, 'keepTtl'],
  [{ touch: { key: 'invalid', ttl: 'never' } }, 'ttl'],
  [{ add: { key: 'invalid', by: 1, min: 2, max: 1 } }, 'min'],
])('a transaction rejects %j', async (step, name) => {
  expect(await txn(step)).toMatchObject({ status: 400, detail: expect.stringContaining(name) })
})

it.each([1, 2])('a long poll reports the TTL of %i hours that a write has set', async (count) => {
  const { revision } = await client.put('polled', 'old')
  const polling = fetch(`${url}/v1/kv/polled?wait=60s&after=${revision}`)
  await until('the poll waits', async () =>
    /^quorate_watch\w*(?:\{.*\})? [1-9]/m.test(await (await fetch(`${url}/metrics`)).text()),
  )
  await client.put('polled', 'new', { ttlMs: count * HOUR_MS })
  const response = await polling
  expect([await response.text(), Number(response.headers.get('quorate-ttl-ms'))]).toEqual(['new', hours(count)])
})

describe('with overdue keys between others', () => {
  let p, lease
  let tests = 0
  const live = () => [`${p}b`, `${p}d`]

  beforeEach(async () => {
    holdExpiry()
    const threshold = setMemoryTtlMax(0)
    onTestFinished(() => threshold[Symbol.dispose]())
    p = `overdue${tests++}/`
    const puts = Object.entries({ a: 50, b: HOUR_MS, c: 50, d: undefined, e: 50 })
    const steps = puts.map(([key, ttlMs]) => op.put(p + key, key, { ttlMs }))
    const { results } = await client
      .txn()
      .then(...steps, op.get(`${p}a`))
      .commit()
    lease = results.at(-1).lease
    await until('the keys have expired', async () => (await client.get(`${p}e`)) === undefined)
    expect(await client.count(p)).toBe(5)
  })

  it('HTTP and the CLI do not show them', async () => {
    for (const query of ['', '?consistency=stale'])
      expect(await http('GET', `/v1/kv/${p}a${query}`)).toMatchObject({ status: 404 })
    const first = await http('GET', `/v1/kv?prefix=${p}&limit=1`)
    const second = await http('GET', `/v1/kv?prefix=${p}&limit=1&cursor=${first.cursor}`)
    expect([first, second]).toMatchObject([
      { entries: [{ key: `${p}b`, ttlMs: hours(1) }] },
      { entries: [{ key: `${p}d` }] },
    ])
    expect((await txn({ get: { prefix: p } })).results[0].get.entries).toMatchObject([
      { ttlMs: hours(1) },
      { key: `${p}d` },
    ])
    expect(await cli(`get ${p}c`)).toMatchObject({ exitCode: 3 })
    const { stdout } = await run(['export', '--prefix', p, '--endpoints', url])
    expect(String(stdout).match(/overdue\d+\/\w/g)).toEqual(live())
  })

  it('import --prune writes one of them, although it has the same value', async () => {
    const file = `${directoryWith({ file: JSON.stringify({ key: `${p}a`, value: 'a', ttlMs: HOUR_MS }) })}/file`
    const { stderr, exitCode } = await run(['import', file, '--prune', p, '--endpoints', url])
    expect([exitCode, await client.get(`${p}a`)], stderr).toMatchObject([0, { ttlMs: hours(1) }])
  })

  it('del --batches deletes only the others', async () => {
    await client.compact((await client.put('other', '')).revision)
    expect(await cli(`del --prefix ${p} --batches`)).toMatchObject({ exitCode: 0, deleted: 2 })
  })

  it.each([{}, { limit: 2 }, { serializable: true }, { sort_target: 4, sort_order: 1 }, { min_mod_revision: 1 }])(
    "etcd's ranges do not show them: %o",
    async (more) => {
      const expected = [`${p}b=b`, `${p}d=d`]
      const request = { ...under(p), ...more }
      expect(texts((await etcd.call('KV/Range', request)).kvs)).toEqual(expected)
      expect(await etcd.call('KV/Range', { key: bytes(`${p}a`), ...more })).toMatchObject({ kvs: [], count: 0 })
      for (const writes of [[], [{ request_put: { key: bytes('other') } }]]) {
        const { responses } = await etcd.call('KV/Txn', { success: [{ request_range: request }, ...writes] })
        expect(texts(responses[0].response_range.kvs)).toEqual(expected)
      }
    },
  )

  it("etcd's writes and leases treat them as missing", async () => {
    const key = bytes(`${p}c`)
    const create = { compare: [{ key, target: 1, create_revision: 0 }], success: [{ request_put: { key } }] }
    expect(await etcd.call('KV/Txn', create)).toMatchObject({ succeeded: true })
    await expect(etcd.call('KV/Put', { key: bytes(`${p}e`), ignore_lease: true })).rejects.toThrow('key not found')
    await expect(etcd.call('KV/Put', { key: bytes('other'), lease })).rejects.toThrow('lease not found')
    expect(await etcd.call('Lease/LeaseTimeToLive', { ID: lease })).toMatchObject({ TTL: -1 })
    const { deleted, prev_kvs: previous } = await etcd.call('KV/DeleteRange', { ...under(p), prev_kv: true })
    expect([deleted, texts(previous)]).toEqual([3, [`${p}b=b`, `${p}c=`, `${p}d=d`]])
  })
})

const sampleOf = (seconds) => ({ one: (name) => (name === 'quorate_ttl_overdue_seconds' ? seconds : 0) })

it.each([
  [[0, 60], []],
  [[2, 61], ['expired keys are deleted 61 s late']],
  [[780, undefined], ['expired keys are deleted 780 s late']],
])('doctor judges deletions that are %o s late', (late, expected) => {
  const answering = late.map((seconds) => ({ samples: seconds === undefined ? undefined : sampleOf(seconds) }))
  expect(expiry({ answering }).map(({ what }) => what)).toEqual(expected)
})
