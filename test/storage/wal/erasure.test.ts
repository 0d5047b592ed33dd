// Tests erasing the log for a purge: no file keeps old entries, appends continue, and a crash at any point loses
// nothing.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { SimulatedFileSystem } from '../../../src/testing/simulated-file-system.ts'
import { SEED } from '../../support/seed.ts'
import { contentOf, describeEntry, entries, hardState, marker, openOn, withLog, write } from '../support.ts'

const options = { segmentBytes: 8 * 1024 }
const SECRET = 'secret'
const LAST = 60

const filesWithSecret = (disk) =>
  disk.paths().filter((path) => path.startsWith('/log/') && disk.content(path).includes(SECRET))

/**
 * Leaves the secret in spares, in stale data after new frames, in live entries, in an oversized segment and in an
 * overwritten entry.
 */
async function fill(log) {
  await log.append(write({ hardState: hardState(2) }))
  for (let index = 1; index < LAST; index++) {
    const bytes = index === 55 ? 10_000 : 900
    await log.append(write({ entries: entries(index, index, 1, { bytes, salt: SECRET }) }))
    if (index === 40) log.compactTo(marker(38, 1))
  }
  await log.append(write({ entries: entries(LAST, LAST + 2, 1, { salt: SECRET }) }))
  await log.append(write({ entries: entries(LAST, LAST, 2) }))
}

async function erase(log, onAcknowledged = () => {}) {
  const last = await log.beginErasure()
  await log.append(write({ entries: entries(last + 1, last + 1, 2) }))
  onAcknowledged(last + 1)
  expect(await log.finishErasure()).toBe(false)
  log.compactTo(marker(last, 2))
  expect(await log.finishErasure()).toBe(true)
}

test('durably removes all files with old entries, keeps later ones, and reuses segments again afterwards', async () => {
  const disk = new SimulatedFileSystem()
  const log = await openOn(disk, options)
  await fill(log)
  expect(filesWithSecret(disk).length).toBeGreaterThan(5)
  await erase(log)
  const survivor = disk.crash({ keep: 'none' })
  expect(filesWithSecret(survivor)).toEqual([])
  const content = await withLog(survivor, contentOf, options)
  expect(content.entries).toEqual(entries(LAST + 1, LAST + 1, 2).map(describeEntry))
  expect(content.hardState.term).toBe(2)

  await withLog(
    survivor,
    async (reopened) => {
      await erase(reopened)
      const removals = survivor.count('remove')
      for (let index = LAST + 3; index < LAST + 60; index++) {
        await reopened.append(write({ entries: entries(index, index, 2, { bytes: 900 }) }))
        reopened.compactTo(marker(index, 2))
      }
      expect(survivor.count('remove')).toBe(removals)
    },
    options,
  )
})

test('runs concurrently with appends', async () => {
  const disk = new SimulatedFileSystem()
  let last = LAST
  await withLog(
    disk,
    async (log) => {
      await fill(log)
      const erasure = { isDone: false }
      const appending = (async () => {
        while (!erasure.isDone && last < 2_000) {
          await log.append(write({ entries: entries(last + 1, last + 1, 2, { bytes: 900 }) }))
          last++
        }
      })()
      log.compactTo(marker(await log.beginErasure(), 2))
      expect(await log.finishErasure()).toBe(true)
      erasure.isDone = true
      await appending
    },
    options,
  )
  expect(filesWithSecret(disk)).toEqual([])
  const content = await withLog(disk, contentOf, options)
  expect(last).toBeGreaterThan(LAST + 2)
  expect(content.entries).toEqual(entries(content.first, last, 2, { bytes: 900 }).map(describeEntry))
})

test('after a power failure at any operation, the log is intact and the next erasure finishes', async () => {
  const filled = new SimulatedFileSystem()
  await withLog(filled, fill, options)
  const prng = new Prng(`erasure ${SEED}`)
  let crashes = 0
  for (let isComplete = false; !isComplete; crashes++) {
    const disk = filled.clone()
    const log = await openOn(disk, options)
    const failing = disk.count() + crashes
    disk.configure({ fault: ({ number }) => (number > failing ? { kind: 'power-off' } : undefined) })
    let acknowledged = LAST
    isComplete = await erase(log, (index) => (acknowledged = index)).then(
      () => true,
      (error) => {
        if (error.name === 'AssertionError') throw error
        return false
      },
    )
    for (const survival of [{ keep: 'none' }, { keep: 'all' }, { keep: 'random', prng }]) {
      const survivor = disk.crash(survival)
      const content = await withLog(survivor, contentOf, options)
      expect(content.first + content.entries.length - 1).toBeGreaterThanOrEqual(acknowledged)
      await withLog(survivor, erase, options)
      expect(filesWithSecret(survivor.crash({ keep: 'none' })), `operation ${crashes}`).toEqual([])
    }
  }
  expect(crashes).toBeGreaterThan(15)
})
