// The lifecycle fuzzer: connections of every protocol are interrupted at random stages, and the node must neither throw
// nor log an error. To run a campaign:
//   CASES=1000000 SEED=2 npx vitest run test/server/etcd/lifecycle.test.ts
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { env } from 'node:process'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { SEED } from '../../support/seed.ts'
import { bytes, openNode } from './harness.ts'
import { randomScript, type Script } from './lifecycle-cases.ts'

const CASES = Number(env['CASES'] ?? 3_000)
const CONCURRENCY = 8
const ERROR_LEVEL = 50

async function play(prng: Prng, port: number, { chunks }: Script): Promise<void> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true })
  await once(socket, 'connect')
  // The server may reset the connection at any time.
  socket.on('error', () => socket.destroy())
  if (prng.chance(3, 4)) socket.resume()
  const pause = async (): Promise<void> => {
    for (let turns = prng.between(1, 4); turns > 0; turns--) await nextTurn()
  }
  for (const chunk of chunks) {
    socket.write(chunk)
    await pause()
  }
  const ending = prng.below(3)
  if (ending === 0) {
    socket.end()
    await pause()
  }
  if (ending === 1 && !socket.destroyed) socket.resetAndDestroy()
  else socket.destroy()
}

it(`survives ${CASES} interrupted requests (SEED=${SEED})`, { timeout: 240_000 + 20 * CASES }, async () => {
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const peerPort = probe.address().port
  await once(probe.close(), 'close')
  const { port, open, logged } = await openNode({ 'peer-listen': `127.0.0.1:${peerPort}` })
  const counts = { grpc: 0, http: 0, gateway: 0, peer: 0 }
  let [cases, connections] = [0, 0]
  const work = async (): Promise<void> => {
    while (cases < CASES) {
      const prng = new Prng(`${SEED}/${connections++}`)
      const script = randomScript(prng)
      cases += script.cases
      counts[script.protocol] += script.cases
      await play(prng, script.protocol === 'peer' ? peerPort : port, script)
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work))

  const etcd = open()
  await etcd.call('KV/Put', { key: bytes('after'), value: bytes('alive') })
  expect(await (await fetch(`http://127.0.0.1:${port}/v1/kv/after`)).text()).toBe('alive')
  // An exception that a fault barrier has caught is a bug, too.
  const faults = logged.filter(({ level, msg }) => level >= ERROR_LEVEL || msg.includes('internal error'))
  expect(faults.slice(0, 3)).toEqual([])
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(0)
})
