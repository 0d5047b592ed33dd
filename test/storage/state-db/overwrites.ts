// A workload in which the revision determines the key and the value, so that any state of it can be verified. Most
// writes overwrite a few keys. The others create keys, whose records stay among the removed ones.
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { latestOf, until, Writer } from './support.ts'

export const MiB = 1024 * 1024
const VALUE_BYTES = 32 * 1024
export const WRITES_PER_MIB = MiB / VALUE_BYTES
const HISTORY = WRITES_PER_MIB

/** A pass is due at 1 MiB of garbage, and a slice has 1 MiB. */
export const RECLAIMING = {
  partitions: { bytesMax: 4 * MiB, revisionsMax: Infinity, historyMin: Infinity },
  leveldb: { recordsBufferSize: MiB, maxFileSize: MiB / 4 },
}
/** Like a release that never compacts. */
export const GROWING = { ...RECLAIMING, partitions: { ...RECLAIMING.partitions, bytesMax: Infinity } }

const keyAt = (revision) => (revision % 16 === 0 ? `cold/${revision}` : `hot/${revision % 5}`)
const valueAt = (revision) => Buffer.alloc(VALUE_BYTES, `${revision},`)

/** Writes and then compacts. Resolves when the obsolete records are deleted, unless that `mayWait`. */
export async function overwrite(store, count, { mayWait = false } = {}) {
  const writer = new Writer(store)
  for (let left = count; left > 0; left--) {
    const revision = store.meta.revision + 1
    await writer.entry([[keyAt(revision), valueAt(revision)]])
    if (revision % WRITES_PER_MIB === 0) await store.drain()
  }
  const { compactRevision } = writer.compact(store.meta.revision - HISTORY)
  await store.drain()
  if (mayWait) return
  // Of two consecutive revisions, one is an overwrite.
  const isRemoved = async (revision) => (await store.recordFrom(revision)).at.revision > revision
  await until(async () => (await isRemoved(compactRevision - 12)) || (await isRemoved(compactRevision - 13)))
}

function check(record, revision) {
  assert.equal(record?.at.revision, revision)
  assert.ok(valueAt(revision).equals(record.value), `the value at revision ${revision}`)
}

/** Checks every current value and the whole history. */
export async function verifyOverwrites(store) {
  const { revision: last, compactRevision, liveKeys } = store.meta
  const latest = new Map()
  for (let revision = 2; revision <= last; revision++) latest.set(keyAt(revision), revision)
  assert.equal(liveKeys, latest.size)
  for (const [key, revision] of latest) check(await latestOf(store, key), revision)
  for (let revision = Math.max(2, compactRevision); revision <= last; revision++)
    check(await store.recordAt({ revision, sub: 0 }), revision)
}

export const bytesIn = (directory) =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
