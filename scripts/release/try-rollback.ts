// Tests rollback to an older release at random times: a member runs this release briefly, is stopped or killed, and
// restarts as the older one. It must always start, and no acknowledged write may be lost.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Prng } from '../../src/lib/prng.ts'
import { BIN, RealCluster } from '../../test/support/real-cluster.ts'
import { LAST_RELEASE, unpackRelease } from '../../test/support/releases.ts'
import { pauseFor } from '../../test/support/scale.ts'
import { WriteLoad } from '../../test/support/write-load.ts'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npx tsx scripts/release/try-rollback.ts [--moments 50] [--seed 1] [--release ${LAST_RELEASE}]

Rolls members back to an older release at random times under load; --moments sets the number of rollbacks.
Exits with 1 if a member fails to start or an acknowledged write is lost.
`
const values = parseCommandLine(HELP, {
  options: {
    moments: { type: 'string', default: '50' },
    seed: { type: 'string', default: '1' },
    release: { type: 'string', default: LAST_RELEASE },
    help: { type: 'boolean', default: false },
  },
})
/**
 * Maximum time for which a member runs this release. It is roughly the time that a node needs to start and catch up.
 */
const MOMENT_MS_MAX = 4_000

const prng = new Prng(values.seed)
const isHeads = (): boolean => prng.below(2) === 0
const folder = await mkdtemp(join(tmpdir(), 'quorate-trial-'))
const oldBin = await unpackRelease(values.release, folder)
const flags = ['--log-segment-size', '4MiB', '--log-retain-size', '4MiB', '--log-retain-entries', '200']
const cluster = await RealCluster.create({ bin: oldBin, flags })

async function trial(): Promise<string[]> {
  await cluster.whole()
  const load = new WriteLoad(cluster.urls, 2)
  for (let moment = 1; moment <= Number(values.moments); moment++) {
    const node = cluster.nodes[prng.below(cluster.nodes.length)]!
    const [first, second] = [isHeads(), isHeads()].map((isKilled) => (isKilled ? 'SIGKILL' : 'SIGTERM'))
    const isNewAfterwards = isHeads()
    const ms = prng.below(MOMENT_MS_MAX)
    console.log(`${moment}: stop ${node.name} (${first}), upgrade for ${ms} ms, stop (${second}), roll back`)
    await node.stop(first)
    node.bin = BIN
    node.start()
    await pauseFor(ms)
    await node.stop(second)
    node.bin = oldBin
    await node.start().ready()
    if (!isNewAfterwards) continue
    // Leave a mix of both releases in the cluster.
    await node.stop('SIGTERM')
    node.bin = BIN
    await node.start().ready()
  }
  await load.stop()
  await cluster.converged()
  const lost = (await Promise.all(cluster.urls.map((url) => load.contradictions([url])))).flat()
  const { acknowledgedCount, refusedCount, unknownCount, slowestMs } = load
  console.log(JSON.stringify({ acknowledgedCount, refusedCount, unknownCount, slowestMs: Math.round(slowestMs) }))
  return lost
}

try {
  const lost = await trial()
  for (const line of lost) console.error(line)
  process.exitCode = lost.length === 0 ? 0 : 1
} finally {
  if (process.exitCode !== 0) console.error(`to reproduce, run with --seed ${values.seed}`)
  await cluster.close()
  await rm(folder, { recursive: true })
}
