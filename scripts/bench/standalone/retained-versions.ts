// Measures the cost of retained versions, using the state machine on LevelDB without log or network. Each round
// overwrites every key, advances cluster time by a minute, and compacts the history, so that only the retained versions
// remain.
import { stat } from 'node:fs/promises'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import type { Command } from '../../../src/api/commands.ts'
import { initialMeta, KvStateMachine, recordHash, rowHash } from '../../../src/kv/index.ts'
import { CONFIGURATION, countRows, levelFixture, mergedFiles } from '../../../test/storage/state-db/support.ts'
import { parseCommandLine } from '../../command-line.ts'

const HELP = `npx tsx scripts/bench/standalone/retained-versions.ts [--keys 20000] [--values 33] [--bytes 128]

Writes each key --values times. Prints the number of retained versions, the size on disk after LevelDB compaction, and the
memory usage of the process.
`
const options = parseCommandLine(HELP, {
  options: {
    keys: { type: 'string', default: '20000' },
    values: { type: 'string', default: '33' },
    bytes: { type: 'string', default: '128' },
    help: { type: 'boolean', default: false },
  },
})
const [KEYS, VALUES, BYTES] = [Number(options.keys), Number(options.values), Number(options.bytes)]
const KEYS_PER_ENTRY = 200
const MINUTE_MS = 60_000
const MiB = 1024 * 1024
const TAG = { member: '00000000000000aa', boot: 1, number: 0 }

const home = await levelFixture()
const initial = { configuration: CONFIGURATION, meta: initialMeta() }
const states = await home.open({ initial, recordDigest: recordHash, rowDigest: rowHash, batchDelayMs: 300 })
const store = states.current
const machine = new KvStateMachine(store.meta, store.takeRows())

async function apply(commands: readonly Command[], clusterTimeMs: number): Promise<void> {
  const id = { term: 1, index: store.meta.index + 1 }
  const run = machine.begin(
    { clusterTimeMs, wallMs: clusterTimeMs, groups: [{ tag: TAG, authStamp: undefined, commands }] },
    id,
    store,
  )
  for (let wanted = run.next(); wanted !== undefined; wanted = run.next()) {
    if (wanted === 'flush') await store.flush()
    else if (wanted !== 'pause') await store.prefetch(wanted)
    run.execute()
  }
  store.commitEntry(run.finish().meta)
  await store.room()
}

const valueOf = (): Buffer => Buffer.from(crypto.getRandomValues(new Uint8Array(BYTES)))
const putOf = (nth: number): Command => ({
  op: 'put',
  key: `settings/${String(nth).padStart(7, '0')}`,
  value: valueOf(),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
})

async function removeHistory(timeMs: number): Promise<void> {
  await apply([{ op: 'compact', revision: store.meta.revision, keepsVersions: true }], timeMs)
  await store.drain()
  store.removeHistory(store.meta.compactRevision)
}

await apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }], 0)
for (let round = 1; round <= VALUES; round++) {
  for (let nth = 0; nth < KEYS; nth += KEYS_PER_ENTRY) {
    const count = Math.min(KEYS_PER_ENTRY, KEYS - nth)
    await apply(
      Array.from({ length: count }, (_, at) => putOf(nth + at)),
      round * MINUTE_MS,
    )
  }
  await removeHistory(round * MINUTE_MS)
}
const { rss } = process.memoryUsage()
// History removal is paced. It has finished when the number of records stops changing.
for (let before = -1, now = 0; before !== now; before = now) {
  await new Promise((resolve) => setTimeout(resolve, 5_000))
  now = (await countRows(store)).records
}
const { records } = await countRows(store)
await store.close()
const files = await Promise.all((await mergedFiles(home.directory)).map(async (name) => (await stat(name)).size))
const bytes = files.reduce((sum, size) => sum + size, 0)
console.log(`${KEYS} keys, ${VALUES} values of ${BYTES} bytes each: ${records - KEYS} earlier versions retained`)
console.log(`on disk ${Math.round(bytes / MiB)} MiB, memory ${Math.round(rss / MiB)} MiB`)
await home.dispose()
