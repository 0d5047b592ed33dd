// Compares the removal of outdated and stalled backups with models, on random archives.
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { chunkName, newBaseName, newLogName } from '../../../src/backup/schedule/names.ts'
import { IncompleteBaseTracker, removeOutdated } from '../../../src/backup/schedule/retention.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { seedsOr } from '../../support/seed.ts'

const CLUSTER = '00000000000000aa-a1'
const HOUR_MS = 3_600_000

/** `removals` includes the attempts that the backend denies, which are those after the first `allowed`. */
function memoryArchive(objects: Map<string, string>, allowed = Infinity) {
  const [removals, logged]: string[][] = [[], []]
  const backend = {
    list: (prefix, after = '') => [...objects.keys()].filter((name) => name.startsWith(prefix) && name > after).sort(),
    get: (name) => Promise.resolve(objects.get(name)),
    remove: (name) => Promise.resolve(removals.push(name) <= allowed && objects.delete(name)),
  }
  return {
    archive: new Archive(backend, undefined),
    removals,
    logged,
    logger: { info: ({ name }) => logged.push(name) },
  }
}

function manifestOf(preamble) {
  const text = JSON.stringify({ preamble })
  return `${createHash('sha256').update(text).digest('hex')} ${text}`
}

/** Cluster time can stand still or go back, and the wall clock is random. `bases` has only the complete backups. */
function randomBackups(prng) {
  const objects = new Map()
  const bases = []
  const logs = []
  const gap = () => prng.below(10 ** prng.below(5))
  let [index, clockMs] = [1, 0]
  for (let left = prng.below(10); left > 0; left--) {
    index += 1 + gap()
    clockMs = prng.chance(1, 8) ? Math.max(0, clockMs - gap()) : clockMs + gap()
    for (const last of [index - 1, index, index + 1, index + gap()].filter(() => prng.chance(1, 2)))
      logs.push({ name: newLogName(CLUSTER, Math.max(1, last - gap()), last), last })
    const takenAtMs = prng.uint32()
    const name = newBaseName(CLUSTER, index, takenAtMs)
    const chunks = Array.from({ length: prng.pick([1, 2, 3, 12]) }, (_, at) => chunkName(name, at))
    for (const chunk of chunks) objects.set(chunk, '')
    const kind = prng.chance(2, 3) ? 'intact' : prng.pick(['incomplete', 'damaged', 'without a time'])
    if (kind === 'incomplete') continue
    const clusterTimeMs = kind === 'intact' ? clockMs : undefined
    objects.set(`${name}/done`, kind === 'damaged' ? 'x' : manifestOf({ index, takenAtMs, clusterTimeMs }))
    bases.push({ name, index, clusterTimeMs, chunks })
  }
  for (const { name } of logs) objects.set(name, '')
  const ages = bases.map(({ clusterTimeMs }) => bases.at(-1).clusterTimeMs - clusterTimeMs).filter((ms) => ms > 0)
  return { objects, bases, logs, keepMs: prng.pick([1, ...ages]) + prng.pick([-1, 0, 1]) }
}

/** A backup is outdated if two others follow it, and if a later one is known to reach the start of the window. */
function outdatedIn({ bases, logs, keepMs }): string[] {
  const startMs = bases.at(-1)?.clusterTimeMs - keepMs
  const outdated = bases.filter((_, at) => {
    const later = bases.slice(at + 1)
    return later.length >= 2 && later.some(({ clusterTimeMs }) => clusterTimeMs <= startMs)
  })
  if (outdated.length === 0) return []
  const isNeeded = ({ last }) => bases.some((base) => !outdated.includes(base) && last > base.index)
  return [
    ...outdated.flatMap(({ name, chunks }) => chunks.concat(`${name}/done`)),
    ...logs.filter((log) => !isNeeded(log)).map(({ name }) => name),
  ]
}

test('removes exactly the backups and segments that no restore in the window needs', async () => {
  for (const seed of seedsOr(400)) {
    const backups = randomBackups(new Prng(seed))
    const { archive, removals, logged, logger } = memoryArchive(backups.objects)
    await removeOutdated(archive, CLUSTER, backups.keepMs, logger)
    expect([removals.toSorted(), logged], `seed ${seed}`).toEqual([outdatedIn(backups).toSorted(), []])
  }
})

test('stops at the first denied removal, and leaves every complete backup with its chunks and its log', async () => {
  for (const seed of seedsOr(150)) {
    const prng = new Prng(seed)
    const backups = randomBackups(prng)
    const { length } = outdatedIn(backups)
    if (length === 0) continue
    const { objects, bases, logs, keepMs } = backups
    const allowed = prng.below(length)
    const { archive, removals, logged, logger } = memoryArchive(objects, allowed)
    await removeOutdated(archive, CLUSTER, keepMs, logger)
    const lost = bases
      .filter(({ name }) => objects.has(`${name}/done`))
      .flatMap(({ index, chunks }) => chunks.concat(logs.filter(({ last }) => last > index).map(({ name }) => name)))
      .filter((name) => !objects.has(name))
    expect([lost, removals.length, logged], `seed ${seed}`).toEqual([[], allowed + 1, removals.slice(-1)])
  }
})

test('removes an incomplete backup once every check for an hour has found the same chunks', async () => {
  for (const seed of seedsOr(40)) {
    const prng = new Prng(seed)
    const objects = new Map()
    const { archive, removals, logger } = memoryArchive(objects)
    const tracker = new IncompleteBaseTracker()
    const bases = [7, 93, 1_204].map((index) => newBaseName(CLUSTER, index, prng.uint32()))
    const partsOf = (base) => archive.backend.list(base)
    const checks = []
    let nowMs = prng.uint32()
    for (let step = 0; step < 30; step++) {
      const changed = bases[prng.below(bases.length)]
      if (prng.chance(1, 6)) for (const name of partsOf(changed)) objects.delete(name)
      else objects.set(prng.chance(1, 10) ? `${changed}/done` : chunkName(changed, partsOf(changed).length), '')
      nowMs += prng.pick([1, HOUR_MS - 1, HOUR_MS, prng.below(HOUR_MS)])
      checks.push({ atMs: nowMs, sizes: bases.map((base) => partsOf(base).length) })
      const start = checks.findLastIndex(({ atMs }) => atMs + HOUR_MS <= nowMs)
      const isUnchanged = (base, at) =>
        start >= 0 && checks.slice(start).every(({ sizes }) => sizes[at] === partsOf(base).length)
      const stalled = bases.filter((base, at) => isUnchanged(base, at) && !objects.has(`${base}/done`)).flatMap(partsOf)
      await tracker.removeStalled(archive, CLUSTER, nowMs, logger)
      expect(removals.splice(0).sort(), `seed ${seed}, step ${step}`).toEqual(stalled)
    }
  }
})
