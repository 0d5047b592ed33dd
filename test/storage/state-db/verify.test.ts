// Verifying and salvaging an offline state. A restore runs both in a child process.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { META_KEY, recordKey } from '../../../src/storage/state-db/format/keys.ts'
import { decodeRecord, writeRecord } from '../../../src/storage/state-db/format/record-codec.ts'
import { beginValue, openValue, sealValue } from '../../../src/storage/state-db/format/stored-value.ts'
import { salvageState } from '../../../src/storage/state-db/salvage.ts'
import { verifyStored } from '../../../src/storage/state-db/verify.ts'
import { changeMeta, withDatabase } from '../../support/state-files.ts'
import { levelFixture, realClock, recordDigest, rowDigest, Writer } from './support.ts'

const KEYS = 100
const options = { recordDigest, rowDigest, clock: realClock }
const writes = (value) => Array.from({ length: KEYS }, (_, nth) => [`k${nth}`, Buffer.from(value)])
let fixture, store, old, latest

beforeEach(async () => {
  fixture = await levelFixture()
  store = new LevelDbStore(`${fixture.directory}/state`, nodeFileSystem, LEVELDB_DEFAULTS)
  const { current } = await fixture.open()
  const writer = new Writer(current)
  old = await writer.txn([...writes('old'), ['gone', Buffer.from('old')]])
  latest = await writer.txn([['gone', undefined], ...writes('new').reverse()])
  await current.close()
})
afterEach(() => fixture.dispose())

const damage = ({ revision }, change) =>
  withDatabase(`${store.describe(1)}/records/0-0`, (db) => change(db, recordKey({ revision, sub: 50 })))
const overwrite = (db, key) => db.put(key, Buffer.alloc(20, 1))
const rewrite = (change) => async (db, key) => {
  const writer = beginValue(new ByteWriter())
  writeRecord(writer, { ...decodeRecord(key, await db.get(key)), ...change })
  await db.put(key, sealValue(writer, key))
}

it('verification reports its progress', async () => {
  const reported = []
  await verifyStored(store, 1, 'here', { ...options, onProgress: (keys) => reported.push(keys) })
  expect([reported[0], reported.at(-1), reported.length > 2]).toEqual([0, KEYS, true])
})

it.each([
  ['a lost record', (db, key) => db.del(key)],
  ['a damaged record', overwrite],
  ['an intact record of another key in place', rewrite({ key: 'other' })],
  ['an intact record with another value in place', rewrite({ value: Buffer.from('other') })],
])('a state with %s of a current value is neither accepted nor salvaged', async (_, change) => {
  await damage(latest, change)
  await expect(verifyStored(store, 1, 'here', options)).rejects.toMatchObject({ code: 'STATE_CORRUPTION' })
  await expect(salvageState(store, 1, options)).rejects.toMatchObject({ code: 'STATE_CORRUPTION' })
  expect(await store.list()).toEqual([1])
})

it('a state with damaged history passes once it is salvaged', async () => {
  await damage(old, overwrite)
  await expect(verifyStored(store, 1, 'here', options)).rejects.toMatchObject({ code: 'STATE_CORRUPTION' })
  await salvageState(store, 1, options)
  expect(await verifyStored(store, 2, 'here', options)).toMatchObject({ liveKeys: KEYS, digest: latest.digest })
})

it('a salvaged state has no unfinished sweep, which would need its history', async () => {
  const retained = { ...latest.retained, weighedFrom: 1, forgottenBelow: 2 }
  await changeMeta(store.describe(1), () => ({ clusterVersion: 8, retained }))
  await salvageState(store, 1, options)
  await withDatabase(store.describe(2), async (db) =>
    expect(openValue(META_KEY.swept, await db.get(META_KEY.swept)).varint()).toBe(2),
  )
})
