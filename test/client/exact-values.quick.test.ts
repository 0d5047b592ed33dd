// Values arrive as they were written: integers are not rounded, and a caller may reuse its buffer.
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

it('no reader can change the result of a schema for the others', async () => {
  const value = { hosts: [{ name: 'a' }], pattern: /a/g }
  value.self = value
  await using settings = await client.settings('s/', { list: { '~standard': { validate: () => ({ value }) } } })
  expect(() => (settings.values.list.hosts[0].name = 'b')).toThrow(TypeError)
  expect(settings.values.list.pattern.test('a')).toBe(true)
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
