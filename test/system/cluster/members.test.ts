// Adds, removes and loses members while clients write. No acknowledged write may be lost, and no write may fail.
import { rm } from 'node:fs/promises'
import { afterEach, expect, it } from 'vitest'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { printResult } from '../../support/scale.ts'
import { WriteLoad } from '../../support/write-load.ts'

/** Ten times as long as an election, because machines are shared. */
const PAUSE_MAX_MS = 5_000

let cluster
afterEach(() => cluster.close())

/** Retries a request while the cluster is starting or another membership change is in progress. */
async function order(node, method, path) {
  let response
  await until(
    () => `${method} ${path}; the last answer was ${response?.text}`,
    async () => {
      response = await node.http(method, path)
      return response.status === 200
    },
  )
  return JSON.parse(response.text)
}

const clusterAt = async (node) => JSON.parse((await node.http('GET', '/v1/cluster')).text)

const votersAt = async (node) => {
  const { members } = await clusterAt(node)
  return members.filter(({ kind }) => kind === 'voter').map(({ name }) => name)
}

async function lose(node) {
  await node.stop('SIGKILL')
  await rm(node.dataDir, { recursive: true })
}

async function expectIntact(load, nodes) {
  await load.stop()
  printResult(`${load.acknowledgedCount} writes, the slowest took ${Math.round(load.slowestMs)} ms`)
  for (const node of nodes) expect(await load.contradictions([node.url])).toEqual([])
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
  expect(load.slowestMs).toBeLessThan(PAUSE_MAX_MS)
}

it('one node grows to three automatically, then to five, three and one on request', async () => {
  cluster = await RealCluster.start({ nodes: 1 })
  const names = ['n2', 'n3', 'n4', 'n5']
  for (const name of names) await cluster.newcomer(name)
  const [n1, n2, n3, n4, n5] = cluster.nodes
  const load = new WriteLoad(cluster.urls, 4, 5)

  await Promise.all([n2, n3].map((node) => node.start().ready()))
  await until('three nodes vote', async () => (await votersAt(n1)).length === 3)

  await Promise.all([n4, n5].map((node) => node.start().ready()))
  expect(await order(n2, 'POST', '/v1/members/n4,n5/promote')).toEqual({ voters: 5, tolerance: 2 })
  expect(await votersAt(n5)).toEqual(['n1', ...names])

  // One of them may be the leader, and one of them receives the request.
  let removal
  await until('the removal is accepted', async () => {
    const { status, text } = await n1.http('DELETE', '/v1/members?names=n1,n2')
    removal = JSON.parse(text)
    return status === 200 || removal.outcome === 'unknown'
  })
  // An election on a busy machine can leave the outcome unknown. n1 may then exit at any time, so retry through n5.
  if (removal.outcome === 'unknown') {
    await until('n1 and n2 are removed', async () => {
      await n5.http('DELETE', '/v1/members?names=n1,n2')
      return (await votersAt(n5)).length === 3
    })
  } else expect(removal).toMatchObject({ voters: 3 })
  for (const node of [n1, n2]) expect(await node.exit()).toBe(7)
  expect(await order(n5, 'DELETE', '/v1/members?names=n3,n4')).toEqual({ voters: 1, tolerance: 0 })
  for (const node of [n3, n4]) expect(await node.exit()).toBe(7)

  expect(await votersAt(n5)).toEqual(['n5'])
  await expectIntact(load, [n5])
})

it('a machine that lost its directory is replaced on request, and another one automatically', async () => {
  // A new leader restarts its silence timer for each member, so elections on a busy machine would delay the
  // replacement.
  cluster = await RealCluster.start({ flags: ['--election-timeout-ms', '1000'] })
  const [n1, n2, n3] = cluster.nodes
  const load = new WriteLoad(cluster.urls, 4, 5)

  await lose(n3)
  expect(await n3.start().exit()).toBe(7)
  expect(n3.output).toContain('quorate member replace n3')
  await order(n1, 'POST', '/v1/members/n3/replace')
  // A ready node is a voter, so the next machine can be replaced.
  await n3.start().ready()

  await lose(n2)
  n2.start(['--when-lost', 'rejoin'])
  await until(
    () => `n2 has a place again; its log ends with: ${n2.output.slice(-1_000)}`,
    () => n2.output.includes('has joined the cluster'),
  )
  await n2.ready()

  await until('the lost members are gone', async () => (await votersAt(n1)).join() === 'n1,n2,n3')
  await expectIntact(load, cluster.nodes)
})
