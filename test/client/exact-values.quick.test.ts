// Values arrive as they were written: integers are not rounded, and a caller may reuse its buffer.
import { runInNewContext } from 'node:vm'
import { beforeEach, expect, it, vi } from 'vitest'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  return () => cluster.close()
})

const BIG = '9007199254740993'

it.each([
  BIG,
  `-${BIG}`,
  `{"a":"\\"","id":${BIG}}`,
  `\ufeff [[1, 12345678901234567891]]`,
  '[1e400]',
  '-1.5E+400',
  '9'.repeat(400),
])('every way to read the JSON %s fails', async (text) => {
  await client.put('k', text)
  const invalid = { code: 'INVALID_VALUE', message: expect.stringContaining('store it as a string') }
  await expect(client.getJson('k')).rejects.toMatchObject(invalid)
  await expect(client.transaction((tx) => tx.getJson('k'))).rejects.toMatchObject(invalid)
  await expect(client.txn().then(op.getJson('k')).commit()).rejects.toMatchObject(invalid)
  await client.election('e').campaign(text)
  for (const read of [await client.get('k'), await client.election('e').leader()])
    expect(() => read.json()).toThrow(RangeError)
})

it.each([
  `"${BIG}"`,
  '9007199254740994',
  '[0.12345678901234567891, 1e300, 1e-400]',
  JSON.stringify([2 ** 60, 1e21, Number.MAX_VALUE]),
  `{"id":${Number(BIG)},"idText":"${BIG}"}`,
])('the JSON %s is read', async (text) => {
  await client.put('k', text)
  expect(await client.getJson('k')).toEqual(JSON.parse(text))
})

it.each([
  ['s/group/id', BIG, 0, 0],
  ['s/group/id', `"${BIG}"`, 0, 0],
  ['s/group/id', '0x20000000000001', 0, 0],
  ['s/group/id', '[1, 12345678901234567891]', [0], [0]],
  ['s/group', `{"id":${BIG}}`, 0, 0],
  ['s/group', `{"id":"${BIG}"}`, 0, 0],
  ['s/group', `{"id":[${BIG}]}`, [0], [0]],
  ['s/group/id', BIG, '', BIG],
  ['s/group/id', '9007199254740994', 0, 9007199254740994],
])('the key %s with %s and the default %j gives the setting %j', async (key, text, id, expected) => {
  await client.put(key, text)
  const onProblem = vi.fn()
  await using settings = await client.settings('s/', { group: { id } }, { onProblem })
  expect(settings.values.group.id).toEqual(expected)
  const isIgnored = String(expected) === '0'
  expect(onProblem.mock.calls.map(([{ message }]) => message)).toEqual(
    isIgnored ? [expect.stringContaining('store it as a string')] : [],
  )
})

const schemaOf = (convert) => ({ '~standard': { validate: (value) => ({ value: convert(value) }) } })

it('settings freeze their own values, but no object of the application', async () => {
  const backends = { eu: { queue: [] }, us: { queue: [] } }
  const defaults = { hosts: [{ name: 'a' }], ports: [{ number: 1 }] }
  await client.put('s/ports', '[{"number":2}]')
  const backend = schemaOf((name = 'eu') => backends[name])
  const wrapped = schemaOf(() => ({ all: [backends.eu] }))
  await using settings = await client.settings('s/', { ...defaults, backend, wrapped })
  await settings.set({ backend: 'us' })
  const { values } = settings
  expect(values.backend).toBe(backends.us)
  expect([backends.eu, backends.eu.queue, backends.us, defaults.hosts[0]].filter(Object.isFrozen)).toEqual([])
  expect([values, values.hosts[0], values.ports[0]].map(Object.isFrozen)).toEqual([true, true, true])
})

const cycle = (value) => Object.assign(value, { self: value })

const SCHEMA_READS = [
  (schema) => client.getJson('k', { schema }),
  (schema) => client.transaction((tx) => tx.getJson('k', { schema })),
  (schema) =>
    client
      .txn()
      .then(op.getJson('k', { schema }))
      .commit()
      .then(({ results }) => results[0]),
  async (schema) => (await client.page({ prefix: 'k' })).entries[0].json({ schema }),
  async (schema) => (await client.election('e').leader()).json({ schema }),
]

it('with a schema, only the integers that it returns are judged', async () => {
  const text = `{"id":-${BIG},"idText":"-${BIG}","name":"ada"}`
  await client.put('k', text)
  await client.election('e').campaign(text)
  for (const read of SCHEMA_READS) {
    for (const convert of [({ name }) => cycle({ name }), ({ idText }) => [idText, BigInt(idText)]])
      expect(await read(schemaOf(convert))).toEqual(convert(JSON.parse(text)))
    for (const wrap of [(id) => cycle({ id }), String, BigInt, (id) => new Set([id]), (id) => new Map([['id', id]])])
      await expect(read(schemaOf(({ id }) => wrap(id)))).rejects.toMatchObject({
        code: 'INVALID_VALUE',
        message: expect.stringContaining('store it as a string'),
      })
  }
  const onProblem = vi.fn()
  await using settings = await client.settings('', { k: schemaOf((value) => value?.name) }, { onProblem })
  expect([settings.values.k, onProblem.mock.calls]).toEqual(['ada', []])
})

it('json() with a schema fails like getJson', async () => {
  const issues = [{ message: 'too small', path: ['port'] }]
  const schema = { '~standard': { validate: () => ({ issues }) } }
  for (const value of ['{"port":1}', 'secret', Uint8Array.of(0xff)]) {
    await client.put('k', value)
    const { code, outcome, message, details } = await client.getJson('k', { schema }).catch((error) => error)
    const entry = await client.get('k')
    expect(code).toBe('INVALID_VALUE')
    expect(() => entry.json({ schema })).toThrow(
      expect.objectContaining({ code, outcome, details, message: message.replace('getJson', 'json()') }),
    )
  }
})

it('json() never ignores a schema', async () => {
  await client.put('k', '1')
  const [entry, schema] = [await client.get('k'), schemaOf(String)]
  for (const options of [schema, Object.assign(() => {}, schema), { shema: schema }, { schema: {} }])
    expect(() => entry.json(options)).toThrow(expect.objectContaining({ code: 'BAD_PARAMETER' }))
  const asynchronous = { '~standard': { validate: () => Promise.reject(new Error('late')) } }
  expect(() => entry.json({ schema: asynchronous })).toThrow('synchronous schema')
  const { entries } = await client.page({ prefix: 'k', keysOnly: true })
  expect(() => entries[0].json({ schema })).toThrow('keysOnly')
  expect([entry.json({ schema: undefined }), entry.json({ schema })]).toEqual([1, '1'])
})

class Money {
  #cents = 500
  format() {
    return `${this.#cents} cents`
  }
}

class Preferences {
  isDark() {
    return this.theme === 'dark'
  }
}

const hiddenFields = new WeakMap()
class Compiled {
  get cents() {
    return hiddenFields.get(this)
  }
}

it.each([
  ['a private field', new Money()],
  ['an inherited private field', new (class extends Money {})()],
  ['a getter', new Compiled()],
  ['a closure', Object.assign(new Preferences(), { cents: () => 500 })],
  ['a symbol', Object.assign(new Preferences(), { [Symbol('cents')]: 500 })],
])('putJson rejects an instance that has its data only in %s', async (_, total) => {
  for (const value of [total, { total }, [total]])
    await expect(client.putJson('k', value)).rejects.toMatchObject({ details: { misuse: 'LOSSY_JSON' } })
})

it.each([
  ['a function among its members', { name: 'ada', greet() {}, nested: { toString: () => '' } }],
  ['a public field and a private one', Object.assign(new Money(), { currency: 'EUR', log: () => {} })],
  ['private fields and toJSON', Object.assign(new Money(), { toJSON: () => 500 })],
  ['no field yet', new Preferences()],
  ['no prototype', Object.create(null)],
  ['the prototype of another realm', runInNewContext('({ greet() {} })')],
])('putJson stores an object with %s as JSON.stringify does', async (_, value) => {
  await client.putJson('k', { value })
  expect((await client.get('k')).text()).toBe(JSON.stringify({ value }))
})

it.each([true, false])('a reused buffer does not change a pending write, with sessions: %s', async (sessions) => {
  const own = cluster.client({ sessions })
  await own.put('compared', 'a')
  const writes = [
    (key, bytes) => own.put(key, bytes),
    (key, bytes) => own.append(key, bytes),
    (key, bytes) => own.txn().if(when('compared').value('=', bytes)).then(op.put(key, bytes)).commit(),
    (key, bytes) => own.transaction((tx) => tx.put(key, bytes)),
  ]
  for (const [at, write] of writes.entries()) {
    const [key, bytes] = [Buffer.from(`k${at}`), Uint8Array.of(97)]
    const writing = write(key, bytes)
    key.fill(0)
    bytes.fill(0)
    await writing
    expect((await own.get(`k${at}`))?.text(), `case ${at}`).toBe('a')
  }
})

it('a long integer that a number holds exactly is accepted', async () => {
  await client.put('power', String(2n ** 60n))
  expect(await client.getJson('power')).toBe(2 ** 60)
})
