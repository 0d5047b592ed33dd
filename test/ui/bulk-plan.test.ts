// Renaming, copying and deleting in the web UI: its transactions against the HTTP API, and its rules for names.
import { expect, it } from 'vitest'
import {
  BULK_KEYS_MAX,
  defaultNote,
  destinationError,
  destinationOf,
  findNested,
  fitsOneTransaction,
  parentKeysOf,
  transactionOf,
} from '../../src/ui/model/bulk-plan.ts'
import { keyOfDocument, keyOfText, toBase64url } from '../../src/ui/model/key-names.ts'
import { openApp } from '../server/http/harness.ts'

const FOLDER = { name: 'old/', isKey: false }

async function openStore(names) {
  const { app } = await openApp()
  const send = (method, url, payload, type = 'application/json') =>
    app.server.inject({ method, url, payload, headers: { 'content-type': type } })
  const put = (name) => send('PUT', `/v1/kv64/${toBase64url(name)}`, 'v', 'text/x-kept')
  const list = async () =>
    (await send('GET', '/v1/kv?limit=1000')).json().entries.map(({ key, key64, modRevision, contentType }) => ({
      name: keyOfDocument(key, key64),
      revision: modRevision,
      contentType,
      bytes: 1,
    }))
  for (const name of names) await put(name)
  const keys = await list()
  const commit = (action, values64 = keys.map(() => 'dg')) =>
    send('POST', '/v1/txn', transactionOf({ action, source: FOLDER, keys }, 'new/', values64))
  return { put, list, keys, commit }
}

it.each([
  ['Rename', ['new/']],
  ['Copy', ['new/', 'old/']],
  ['Delete', []],
])('%s handles its maximum of keys in one transaction', async (action, folders) => {
  const names = Array.from({ length: BULK_KEYS_MAX[action] }, (_, nth) => `\xff"${nth}`).sort()
  const { list, keys, commit } = await openStore(names.map((name) => `old/${name}`))
  expect(fitsOneTransaction({ action, source: FOLDER, keys }, 'new/')).toBe(true)
  expect(fitsOneTransaction({ action, source: FOLDER, keys: [...keys, keys[0]] }, 'new/')).toBe(false)
  expect((await commit(action)).json().succeeded).toBe(true)
  expect(await list()).toMatchObject(
    folders.flatMap((folder) => names.map((name) => ({ name: folder + name, contentType: 'text/x-kept' }))),
  )
})

it.each([
  ['Rename', 'old/b'],
  ['Rename', 'new/b'],
  ['Copy', 'old/b'],
  ['Copy', 'new/b'],
  ['Delete', 'old/b'],
])('%s changes nothing after a write to %s', async (action, name) => {
  const { put, list, commit } = await openStore(['old/a', 'old/b'])
  await put(name)
  const before = await list()
  expect((await commit(action)).json().succeeded).toBe(false)
  expect(await list()).toEqual(before)
})

it('predicts whether the node accepts the size of a transaction', async () => {
  const { keys, commit } = await openStore(['old/a', 'old/b'])
  for (const [bytes, fits] of [
    [1_179_600, false],
    [1_179_400, true],
  ]) {
    const plan = { action: 'Copy', source: FOLDER, keys: keys.map((key) => ({ ...key, bytes })) }
    const { statusCode } = await commit(
      'Copy',
      keys.map(() => Buffer.alloc(bytes).toString('base64url')),
    )
    expect([fitsOneTransaction(plan, 'new/'), statusCode]).toEqual([fits, fits ? 200 : 413])
  }
})

it.each([
  ['a/b/', ['', 'a', 'a/b', 'a/b/', 'a/b/c'], ['a/bc', 'a/c/', 'b']],
  ['a/b', ['', 'a/b', 'c/'], ['a', 'a/b/c']],
])('checks the new name of %s', (name, rejected, accepted) => {
  const source = { name, isKey: !name.endsWith('/') }
  const isAccepted = (typed) => destinationError(source, destinationOf(typed, source)) === undefined
  expect([...rejected, ...accepted].filter(isAccepted)).toEqual(accepted)
})

it('finds a parent and its child only if one of them is written', () => {
  expect(parentKeysOf('/a/b/')).toEqual(['/a', '/a/b'])
  expect(findNested(['a', 'a-b', 'a/b/c'], [])).toEqual(['a', 'a/b/c'])
  expect(findNested(['a/b'], ['a'])).toEqual(['a', 'a/b'])
  expect(findNested(['a', 'ab'], ['c', 'c/d'])).toBeUndefined()
})

it.each([
  ['old/', 'Renamed from old/'],
  ['a\n\xff/', String.raw`Renamed from a\x0a\xff/`],
  [keyOfText(`a${'😀'.repeat(200)}`), `Renamed from a${'😀'.repeat(92)}…`],
])('the default note of a rename names the source, and a node accepts it (%#)', async (name, expected) => {
  const note = defaultNote({ action: 'Rename', source: { name, isKey: false } })
  expect(note).toBe(expected)
  const { app } = await openApp()
  const url = `/v1/kv/new?note=${encodeURIComponent(note)}`
  expect((await app.server.inject({ method: 'PUT', url, payload: 'v' })).statusCode).toBeLessThan(300)
})
