// Checks that a client that can reach a working node makes progress. Five nodes run in three regions, and the link
// between two of them fails for a long time:
//
//   near (2 nodes, the application) ──╳── remote (2 nodes)
//                    ╲                   ╱
//                     ─── far (1 node) ──
//
// Whichever side has the leader, the far node works. The near nodes may have no leader, and the remote ones are silent.
import { env, stdout } from 'node:process'
import { expect, test } from 'vitest'
import type { Client } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { testCluster } from '../../../src/testing/index.ts'
import { rotating } from '../../support/cases.ts'
import { seedsOr } from '../../support/seed.ts'
import { setLink } from './machines.ts'
import { Routes } from './routes.ts'
import { ELECTED_MS, RECOVERY_MS, World } from './world.ts'

const PARTITION_MS = 35_000
/** A call at the far node takes less than this. One that waits at a node without a leader takes longer. */
const PROMPT_MS = 1_000
const REMOVED_HEADERS = [[], ['quorate-leader'], ['quorate-node', 'quorate-leader']]

const FIRST_CALLS: Record<string, (client: Client, name: string) => Promise<unknown>> = {
  get: (client) => client.get('key'),
  put: (client, name) => client.put(name, ''),
  lease: (client) => client.lease({ ttlMs: 15_000 }),
  lock: (client, name) => client.lock(name, { waitMs: 0 }),
  watch: (client) => client.watch({ prefix: 'key' }).ready,
}

test.each(rotating(seedsOr(9)))('a client that can reach a working node makes progress in seed %i', async (seed) => {
  await using cluster = await testCluster({ nodes: 5, seed, realTime: false })
  const world = new World(cluster)
  if (env['TRACE'] !== undefined) world.trace.onLine = (line) => void stdout.write(`${line}\n`)
  const prng = new Prng(`partial partition ${seed}`)
  const removedHeaders = REMOVED_HEADERS[seed % REMOVED_HEADERS.length]
  const routes = new Routes(world, removedHeaders)
  const stopped = new AbortController()
  const tasks: Promise<void>[] = []

  // In most seeds a remote node leads, because only then do the near nodes lose their leader.
  const others = ['n1', 'n2', 'n3', 'n4', 'n5'].filter((name) => name !== cluster.leader)
  const nodes = others.toSpliced(prng.pick([0, 0, 0, 2, 4]), 0, cluster.leader)
  const [remote, near, far] = [nodes.slice(0, 2), nodes.slice(2, 4), nodes[4]]
  const lostByNear = prng.chance(1, 3) ? [...remote, far] : remote
  for (const node of remote) cluster.slow(node, prng.between(0, 20))
  cluster.slow(far, prng.between(10, 70))
  const setLinks = (isUp: boolean): void => {
    for (const one of near) for (const other of lostByNear) setLink(world, one, other, isUp)
  }

  /** Calls may fail or be slow only shortly after the fault. */
  const check = async (what: string, call: () => Promise<unknown>, limitMs = Infinity): Promise<void> => {
    const startMs = world.nowMs
    const error = await call().then(
      () => undefined,
      (failure) => failure,
    )
    const [sinceMs, tookMs] = [startMs - world.lastFaultMs, Math.round(world.nowMs - startMs)]
    world.note('call', what, tookMs, error?.code ?? 'ok')
    if (error !== undefined && sinceMs >= ELECTED_MS) world.violate(`${what} failed: ${error.message}`)
    else if (tookMs > limitMs && sinceMs >= RECOVERY_MS) world.violate(`${what} took ${tookMs} ms`)
  }
  const repeat = async (pauseMs: number, step: () => Promise<unknown>): Promise<void> => {
    for (; !stopped.signal.aborted; await world.sleep(prng.between(1, 2 * pauseMs), stopped.signal)) await step()
  }

  // Each activity has its own client, so that it cannot rely on what the others have found out.
  const options = { followAdvertised: prng.chance(1, 2) && removedHeaders.length === 0 }
  const readNodes = new Set<string>()
  const reader = routes.client('reader', { ...options, readFrom: 'any' }, (node, path) => {
    if (path.startsWith('/v1/batch')) readNodes.add(node)
  })
  const [writer, holder, watcher] = ['writer', 'holder', 'watcher'].map((name) => routes.client(name, options))
  const lock = await world.drive('the lock', holder.lock('held', { ttlMs: prng.pick([10_000, 15_000]) }))
  const watch = watcher.watch({ prefix: 'key', onProblem: () => {} })
  await world.drive('the watch', watch.ready)
  const progress = { written: 0, watched: 0 }
  const follow = async (): Promise<void> => {
    for await (const { revision } of watch) progress.watched = revision
  }
  const put = async () => (progress.written = (await writer.put('key', '')).revision)
  tasks.push(
    follow(),
    repeat(300, () => check('a put', put, PROMPT_MS)),
    repeat(200, () => check('a get', () => reader.get('key'), PROMPT_MS)),
  )
  await world.pass(prng.between(2_000, 8_000))

  setLinks(false)
  for (const node of remote) if (prng.chance(3, 4)) routes.dropped.add(node)
  world.markLastFault()
  await world.pass(ELECTED_MS)
  for (let count = 0; world.nowMs < world.lastFaultMs + PARTITION_MS - 10_000; count++) {
    const [kind, call] = Object.entries(FIRST_CALLS)[count % 5]
    const client = routes.client(`new-${count}`, options)
    tasks.push(check(`the first ${kind}`, () => call(client, `new-${count}`)).then(() => client.close()))
    await world.pass(1_500)
  }
  const { written } = progress
  await world.pass(2_000)
  if (progress.watched < written) world.violate(`the watch is at revision ${progress.watched}, before ${written}`)
  await world.pass(world.lastFaultMs + PARTITION_MS - world.nowMs)

  setLinks(true)
  routes.dropped.clear()
  readNodes.clear()
  for (const endMs = world.nowMs + RECOVERY_MS; readNodes.size < 5 && world.nowMs < endMs;) await world.pass(500)
  if (readNodes.size < 5) world.violate(`after the partition, reads use only ${[...readNodes].join(', ')}`)
  if (lock.signal.aborted) world.violate('the lock was lost')

  stopped.abort()
  await world.drive('closing the watch', Promise.resolve(watch.close()))
  await world.drive('the calls', Promise.all(tasks))
  await world.drive('closing', Promise.all([reader, writer, holder, watcher].map((client) => client.close())))
  expect(world.violations, `replay with SEED=${seed} TRACE=1`).toEqual([])
})
