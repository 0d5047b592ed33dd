// Stress test for stale reads from the state database. It writes at full speed, with production LevelDB settings and a
// small cache, while listings and snapshots run continuously. After each round it compares every key with its last
// write.
import type { KeyRange } from '../../src/api/commands.ts'
import { Prng } from '../../src/lib/prng.ts'
import type { StateStore } from '../../src/node/ports.ts'
import { Writer, latestOf, levelFixture } from '../../test/storage/state-db/support.ts'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npx tsx scripts/simulation/stale-reads.ts [--writes 20000000] [--keys 200000] [--seed 1]

Writes to a state that is listed and streamed at the same time, and looks for reads that return an old value. Exits with 1 when it finds one.
`
const values = parseCommandLine(HELP, {
  options: {
    writes: { type: 'string', default: '20000000' },
    keys: { type: 'string', default: '200000' },
    seed: { type: 'string', default: '1' },
    help: { type: 'boolean', default: false },
  },
})
const [WRITES, KEYS, SEED] = [Number(values.writes), Number(values.keys), Number(values.seed)] as const
const KEYS_PER_ENTRY = 2_000
const ENTRIES_PER_ROUND = 50
const MiB = 1024 * 1024

const prng = new Prng(SEED)
const home = await levelFixture()
const { current: store } = await home.open({ cacheBytesMax: MiB })
const writer = new Writer(store)
/** Keys are long, so that they take up most of the space in LevelDB's files. */
const names = Array.from(
  { length: KEYS },
  () => `user/${Array.from({ length: 16 }, () => prng.below(2 ** 32).toString(16)).join('')}`,
)
const latest = new Uint32Array(KEYS)
const counts = { writes: 0, reads: 0, stale: 0, listings: 0, streams: 0 }
const run = { isOver: false }

async function write(keys: Iterable<number>): Promise<void> {
  const entry = [...new Set(keys)].map((key) => {
    const value = Buffer.alloc(8)
    value.writeUInt32LE((latest[key] = ++counts.writes % 2 ** 32))
    return [names[key]!, value] as const
  })
  await store.room()
  await writer.entry(entry)
}

async function list(): Promise<void> {
  for (; !run.isOver; counts.listings++) {
    const view = store.openView()
    try {
      let range: KeyRange | undefined = { from: 'user/', to: undefined }
      let found = 0
      while (range !== undefined && !run.isOver) {
        const query = { range, revision: view.revision, reverse: false, itemsMax: 1_000 }
        const page = await view.list({ ...query, bytesMax: MiB, separator: undefined })
        found += page.items.length
        range = page.rest
      }
      if (!run.isOver && found !== KEYS) throw new Error(`a listing found ${found} of ${KEYS} keys`)
    } finally {
      await view.close()
    }
  }
}

async function stream(from: StateStore): Promise<void> {
  for (; !run.isOver; counts.streams++) {
    const snapshot = await from.openSnapshot()
    try {
      for await (const _chunk of snapshot.chunks()) if (run.isOver) break
    } finally {
      await snapshot.close()
    }
  }
}

async function check(): Promise<void> {
  for (let first = 0; first < KEYS; first += 1_000) {
    const keys = Array.from({ length: Math.min(1_000, KEYS - first) }, (_, nth) => first + nth)
    const records = await Promise.all(keys.map((key) => latestOf(store, names[key]!)))
    for (const [nth, record] of records.entries()) {
      counts.reads++
      const read = record?.value === undefined ? undefined : Buffer.from(record.value).readUInt32LE(0)
      if (read === latest[first + nth]) continue
      counts.stale++
      console.error(`key ${first + nth}: ${read} was read, ${latest[first + nth]} was written last (seed ${SEED})`)
    }
  }
}

for (let key = 0; key < KEYS; key += KEYS_PER_ENTRY)
  await write(Array.from({ length: Math.min(KEYS_PER_ENTRY, KEYS - key) }, (_, nth) => key + nth))
const beside = Promise.all([list(), stream(store)])
beside.catch((error: unknown) => {
  console.error(error)
  process.exit(1)
})
while (counts.writes < WRITES && counts.stale === 0) {
  for (let entry = 0; entry < ENTRIES_PER_ROUND; entry++)
    await write(Array.from({ length: KEYS_PER_ENTRY }, () => prng.below(KEYS)))
  await check()
  console.error(JSON.stringify(counts))
}
run.isOver = true
await beside
await store.close()
// Reopening the store verifies all keys against the digest.
const { current: again } = await home.open()
await again.close()
await home.dispose()
console.log(JSON.stringify(counts))
process.exitCode = counts.stale === 0 ? 0 : 1
