// Requests that give up waiting for memory, and clients that only look stalled.
import { expect, it } from 'vitest'
import { BUDGET_LIMITS, SLICE_BYTES, SWEEPS } from '../../../src/server/budget/limits.ts'
import { MemoryBudget, Reservation } from '../../../src/server/budget/memory-budget.ts'
import { writePieces } from '../../../src/server/budget/output.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'

const MiB = 1_048_576

/** `holder` has three of the four MiB. */
function setUp() {
  const [clock, log, connection] = [new VirtualClock(), [], {}]
  const budget = new MemoryBudget(clock.after.bind(clock), {
    ...BUDGET_LIMITS,
    bytesMax: 4 * MiB,
    waitingUploadsMax: 1,
  })
  const open = (name) => new Reservation(budget, { connection, disconnect: () => log.push(`${name} disconnected`) })
  const wait = (name, bytes, timeoutMs, method = 'reserve') => {
    const memory = open(name)
    memory[method](bytes, timeoutMs, (error) => log.push(`${name} ${error?.code ?? 'granted'}`))
    return memory
  }
  const pass = (ms) => {
    clock.advance(ms)
    return clock.drain()
  }
  const holder = open('holder')
  holder.charge(3 * MiB)
  return { clock, log, budget, holder, open, wait, pass }
}

it.each(['times out', 'disconnects'])('a waiter that %s lets the next one proceed immediately', async (how) => {
  const { clock, log, budget, wait, pass } = setUp()
  const first = wait('first', 2 * MiB, 10)
  wait('second', MiB, 20)
  if (how === 'disconnects') first.close()
  await pass(how === 'disconnects' ? 0 : 10)
  expect([log, budget.usedBytes, clock.timerCount]).toEqual([['first OVERLOADED', 'second granted'], 4 * MiB, 0])
})

it('an upload frees its place in the queue however its wait ends', async () => {
  const { log, budget, holder, wait, pass } = setUp()
  for (const end of [() => pass(10), (memory) => memory.close(), () => holder.release(3 * MiB), () => pass(10)]) {
    const upload = wait('upload', 2 * MiB, 10, 'reserveUpload')
    log.length = 0
    wait('excess', 2 * MiB, 10, 'reserveUpload')
    expect([log, budget.waitingCount]).toEqual([['excess OVERLOADED'], 1])
    await end(upload)
    await pass(0)
    expect(budget.waitingCount).toBe(0)
    upload.close()
    holder.charge(3 * MiB - holder.bytes)
  }
})

it('a request that has been closed holds nothing, whatever arrives for it later', () => {
  const { budget, holder } = setUp()
  const release = holder.share({}, MiB)
  holder.close()
  release()
  holder.charge(MiB)
  holder.share({}, 2 * MiB)
  expect([holder.tryReserve(1), budget.usedBytes]).toEqual([false, 0])
})

it('the release of shared data lets a waiter proceed immediately', async () => {
  const { log, holder, wait, pass } = setUp()
  const release = holder.share({}, MiB)
  wait('waiter', MiB, Infinity)
  release()
  await pass(0)
  expect(log).toEqual(['waiter granted'])
})

it('a stream gets more time while its connection makes progress, but not unlimited time', async () => {
  const { log, holder, open, wait, pass } = setUp()
  wait('waiter', 2 * MiB, Infinity)
  for (let sweep = 0; sweep < SWEEPS.starved; sweep++) {
    expect(log).toEqual([])
    holder.awaitClient()
    open('sibling').clientProgressed()
    await pass(BUDGET_LIMITS.sweepMs)
  }
  expect(log).toEqual(['holder disconnected', 'waiter granted'])
})

it('a slow reader is disconnected only when it stops reading, which ends its response', async () => {
  const { log, holder, wait, pass } = setUp()
  let [drain, slices] = [undefined, 0]
  const output = { write: () => ++slices < 0, once: (_, listener) => (drain = listener) }
  const writing = writePieces(holder, output, [Buffer.alloc(20 * SLICE_BYTES)])
  wait('waiter', 2 * MiB, Infinity)
  await pass(0)
  for (let slice = 0; slice < 10; slice++) {
    await pass((SWEEPS.stalled - 1) * BUDGET_LIMITS.sweepMs)
    drain()
    await pass(0)
  }
  expect(log).toEqual([])
  await pass(SWEEPS.stalled * BUDGET_LIMITS.sweepMs)
  expect(log).toEqual(['holder disconnected', 'waiter granted'])
  expect([await writing, slices]).toEqual([false, 11])
})
