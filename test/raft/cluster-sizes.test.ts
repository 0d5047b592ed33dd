// Tests each decision that needs a quorum with two to six voters, and with every number of silent ones. Half of the
// voters is never enough, even together with a learner.
import { describe, expect, test } from 'vitest'
import { Cluster, TICKS } from './support/cluster.ts'

const CASES = [2, 3, 4, 5, 6].flatMap((size) => Array.from({ length: size }, (_, silent) => ({ size, silent })))

describe.each(CASES)('with $silent of $size voters silent, only a majority', ({ size, silent }) => {
  const voters = ['a', 'b', 'c', 'd', 'e', 'f'].slice(0, size)
  const connected = [...voters.slice(0, size - silent), 'learner']
  const isMajority = size - silent > silent

  function partitioned({ hasLeader = true } = {}) {
    const cluster = new Cluster({ voters, learners: ['learner'] })
    if (hasLeader) cluster.elect('a')
    cluster.partition(connected)
    return cluster
  }

  test('starts a term and elects a leader', () => {
    const cluster = partitioned({ hasLeader: false })
    for (const id of connected.slice(1)) cluster.forget(cluster.raft(id))
    cluster.expire('a')
    cluster.settle()
    expect([cluster.raft('a').isLeader, cluster.raft('a').term]).toEqual([isMajority, isMajority ? 1 : 0])
  })

  test('commits an entry', () => {
    const cluster = partitioned()
    cluster.propose('a', 'x')
    cluster.settle()
    expect(cluster.raft('a').commitIndex).toBe(isMajority ? 2 : 1)
  })

  test('confirms a read, whichever member requests it', () => {
    const cluster = partitioned()
    for (const id of connected) {
      cluster.input(id, (raft) => raft.readIndex(17))
      cluster.settle()
      expect(cluster.node(id).reads, id).toEqual(isMajority ? [{ id: 17, index: 1 }] : [])
    }
  })

  test('keeps its leader', () => {
    const cluster = partitioned()
    for (let tick = 0; tick < 3 * TICKS.electionTimeoutTicks; tick++) {
      cluster.tick('a')
      cluster.settle()
    }
    expect(cluster.raft('a').isLeader).toBe(isMajority)
  })
})
