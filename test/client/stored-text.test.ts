// How stored text reaches applications: schemas that coerce their input, and JSON as editors save it.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 })
  client = cluster.client()
})
afterAll(() => cluster.close())

/** A Standard Schema that rejects the values for which `convert` throws. */
const schema = (convert) => ({ '~standard': { validate: (value) => ({ value: convert(value) }) } })
const onlyNumbers = (convert) => (value) => (typeof value === 'number' ? convert(value) : expect.unreachable())
const joining = (separator) => (value) => (typeof value === 'string' ? value : value.join(separator))

async function read(convert, key, text) {
  await client.deleteRange({ prefix: 'app/' })
  await client.put(key, text)
  await using settings = await client.settings('app/', { group: { value: schema(convert) } })
  return settings.values.group.value
}

const CASES = [
  ...['1.10', '1.0', '1e3', '-0', '1234567890123456789', '1e999'].map((text) => ['a string', text, String, text]),
  ['a bigint', '1234567890123456789', BigInt, 1234567890123456789n],
  ['a bigint', '1152921504606847000', BigInt, 1152921504606847000n],
  ['a bigint', '1e3', BigInt, 1000n],
  ['the parts of a string', '1.10', (value) => String(value).split('.'), ['1', '10']],
  ['a string', '"1.10"', String, '1.10'],
  ['a number', '1.10', Number, 1.1],
  ['an integer', '1e3', (value) => parseInt(value), 1000],
  ['a date', '1700000000000.0', (value) => new Date(value), new Date(1_700_000_000_000)],
  ['a formatted number', '1.10', onlyNumbers(String), '1.1'],
  ['a length', '1.10', (value) => (typeof value === 'number' ? `${value}px` : value), '1.1px'],
  ['a list', '["a","b"]', (value) => (Array.isArray(value) ? value : value.split(',')), ['a', 'b']],
  ['a joined list', '["a","b"]', joining(','), 'a,b'],
  ['a joined list', '["a"]', joining(' '), 'a'],
  ['a joined list', '[]', joining(' '), ''],
  ['a joined list or a fallback', '["a"]', (value) => (Array.isArray(value) ? value.join() : 'none'), 'a'],
]

describe.each(CASES)('a schema that makes %s of %s', (_, text: string, convert, expected) => {
  test('reads it from its own key', async () => {
    expect(await read(convert, 'app/group/value', `\ufeff${text}\r\n`)).toEqual(expected)
  })

  test('reads it from the JSON of its group', async () => {
    expect(await read(convert, 'app/group', `{ "value": "a \\" 2.50", "value": ${text} }`)).toEqual(expected)
  })
})

test.each(['{"a":1}', '[1,2]'])('a schema that makes a string of %s gets that text', async (text) => {
  expect(await read(String, 'app/group/value', text)).toBe(text)
})

test('set quotes text that looks like a number, so that every release reads it unchanged', async () => {
  await using settings = await client.settings('set/', { version: schema(String) })
  await settings.set({ version: '1.10' })
  expect([settings.values.version, (await client.get('set/version')).text()]).toEqual(['1.10', '"1.10"'])
})

test('every JSON reader ignores a byte-order mark, and text and bytes keep it', async () => {
  const text = '\ufeff{"a":1}\r\n'
  await client.put('json', text)
  const election = client.election('json')
  await using _ = await election.campaign(text)
  const [entry, leader] = [await client.get('json'), await election.leader()]
  const parsed = [
    entry.json(),
    leader.json(),
    await client.getJson('json'),
    await client.transaction((tx) => tx.getJson('json')),
    (await client.txn().then(op.getJson('json')).commit()).results[0],
  ]
  expect(parsed).toEqual(parsed.map(() => ({ a: 1 })))
  expect([entry.text(), leader.text(), Buffer.from(entry.value).toString()]).toEqual([text, text, text])
})
