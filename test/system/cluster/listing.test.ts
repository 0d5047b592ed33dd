// Streams a very large listing through curl. The node must neither buffer it in memory nor delay other requests.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { Client, op } from '../../../src/client/index.ts'
import { RealCluster, type RealNode } from '../../support/real-cluster.ts'
import { IS_FULL, LONG_MS, mappedFiles, median, residentMiB, scaled, printResult } from '../../support/scale.ts'
import { programFor } from '../../support/programs.ts'

const KEYS = scaled(50_000, 1_000_000)
const KEYS_A_WRITE = 125
const WRITERS = 16
const VALUE = 'v'.repeat(32)
/** Garbage alone causes up to about 70 MiB. A buffered listing of a million keys takes far more. */
const GROWTH_MAX_MIB = 100
/** What the manual tells operators to give a node. */
const MEMORY_MAX_MIB = 512
const SLOWER_MAX = 3
/** Below this latency, a ratio reflects the machine more than the node. */
const LATENCY_FLOOR_MS = 1
const SAMPLES = 500

let cluster: RealCluster
afterEach(() => cluster.close())

const keyOf = (at: number): string => `bulk/${String(at).padStart(8, '0')}`

async function fill(): Promise<void> {
  await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  let next = 0
  const write = async (): Promise<void> => {
    while (next < KEYS) {
      const from = next
      next += KEYS_A_WRITE
      const steps = Array.from({ length: KEYS_A_WRITE }, (_, at) => op.put(keyOf(from + at), VALUE))
      await client
        .txn()
        .then(...steps)
        .commit()
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
}

/** Performs sequential linearizable reads of one key while the condition holds. */
async function readWhile(node: RealNode, isWanted: (count: number) => boolean): Promise<number[]> {
  const tookMs: number[] = []
  while (isWanted(tookMs.length)) {
    const startMs = performance.now()
    const response = await node.http('GET', `/v1/kv/${keyOf(17)}`)
    expect(response.status).toBe(200)
    tookMs.push(performance.now() - startMs)
  }
  return tookMs
}

/** Lists all keys with curl. Returns the number of lines, and the number that are out of sequence. */
async function listing(node: RealNode): Promise<{ lines: number; strays: number }> {
  const url = `${node.url}/v1/kv?prefix=bulk/`
  const child = spawn('curl', ['--silent', '--show-error', '--fail', '-H', 'Accept: application/x-ndjson', url], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(child, 'close')
  let [lines, strays, rest] = [0, 0, '']
  child.stdout.setEncoding('utf8')
  child.stdout.on('data', (chunk: string) => {
    const all = (rest + chunk).split('\n')
    rest = all.pop()!
    for (const line of all) if (!line.includes(`"key":"${keyOf(lines++)}"`)) strays++
  })
  expect(await ended).toEqual([0, null])
  return { lines, strays }
}

describe('a full listing with curl', () => {
  beforeEach((context) => {
    programFor(context, 'curl')
  })

  it("keeps the node's memory and the latency of other requests bounded", { timeout: LONG_MS }, async () => {
    // Without a limit, the resident memory depends mostly on when garbage is collected.
    cluster = await RealCluster.start({ flags: [`--memory-limit=${MEMORY_MAX_MIB}MiB`] })
    const startMs = performance.now()
    await fill()
    const filledMs = Math.round(performance.now() - startMs)
    const node = (await cluster.followers())[0]!
    await readWhile(node, (count) => count < SAMPLES)
    const quiet = median(await readWhile(node, (count) => count < SAMPLES))
    // The first listing lets the young generation reach its full size, which depends on the Node.js version.
    await listing(node)
    const before = await residentMiB(node)
    let peak = before
    const listings = { areOn: true }
    const sampling = readWhile(node, () => listings.areOn)
    const watchingMemory = (async () => {
      while (listings.areOn) {
        peak = Math.max(peak, await residentMiB(node))
        await new Promise((resolve) => setTimeout(resolve, 20))
      }
    })()
    const listMs = performance.now()
    const rounds: { lines: number; strays: number }[] = []
    for (let round = 0; round < scaled(3, 2); round++) rounds.push(await listing(node))
    const tookMs = Math.round(performance.now() - listMs)
    listings.areOn = false
    await watchingMemory
    const samples = await sampling
    const busy = median(samples)
    printResult(
      `${KEYS} keys, written in ${filledMs} ms, listed ${rounds.length} times in ${tookMs} ms; ${node.name} ${before} MiB, at most ${peak} MiB`,
    )
    printResult(`reads: median ${quiet.toFixed(2)} ms, meanwhile ${busy.toFixed(2)} ms of ${samples.length}`)
    for (const { lines, strays } of rounds) expect([lines, strays]).toEqual([KEYS, 0])
    // All of the database was just read.
    expect((await mappedFiles(node)).filter((file) => file.includes('/state/'))).toEqual([])
    expect(peak - before).toBeLessThan(GROWTH_MAX_MIB)
    expect(peak).toBeLessThan(MEMORY_MAX_MIB)
    // Shared machines are noisy, so the latency ratio is asserted only at full size.
    if (IS_FULL) expect(busy).toBeLessThan(SLOWER_MAX * Math.max(quiet, LATENCY_FLOOR_MS))
  })
})
