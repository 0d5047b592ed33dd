// A node may sleep through the ticks before `ticksUntilDue`, so none of them may send a message or change its role.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { expire } from './paper/script.ts'
import { Bench } from './support/bench.ts'

const follow = (bench) => bench.step({ type: 'heartbeat', term: 1, commitIndex: 0, readRound: 0, lastIndex: 0 })

test.each([
  ['a new node', () => {}],
  ['a follower', follow],
  ['a follower whose leader has exited', (bench) => [follow(bench), bench.raft.reportGone('n2')]],
  ['a pre-candidate with a long link', (bench) => [expire(bench), bench.raft.reportNeededTimeout(90)]],
  ['a leader', (bench) => bench.lead()],
  ['a leader in a transfer', (bench) => bench.lead().raft.transferLeadership('n2')],
])('%s is silent until a tick is due', (name, prepare) => {
  for (const heartbeatTicks of [1, 3, 7]) {
    const bench = new Bench(
      {},
      { prng: new Prng(`deadline ${heartbeatTicks}`), heartbeatTicks, electionTimeoutTicks: 23 },
    )
    prepare(bench)
    bench.pump()
    expect(bench.raft.isTransferring).toBe(name.includes('transfer'))
    let skipped = 0
    for (let round = 0; round < 120; round++) {
      const { role, ticksUntilDue } = bench.raft
      bench.sent.length = 0
      bench.tick(ticksUntilDue - 1)
      expect([bench.raft.role, bench.sent]).toEqual([role, []])
      bench.tick()
      skipped += ticksUntilDue - 1
    }
    expect(skipped).toBeGreaterThan(0)
  }
})
