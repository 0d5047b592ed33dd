// Workloads whose live data stays the same. Each shape returns a function that makes the commands of its next step.
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { SCALE } from './scale.ts'

const WRITE = { condition: NO_CONDITION, wantsPrevious: false, annotation: { client: 'order-service', note: '' } }
const TTL_MS = 60_000
const VALUE = Buffer.alloc(64 * 1024, 'value')

export const put = (key, bytes, more = {}) => ({
  ...WRITE,
  op: 'put',
  key,
  value: VALUE.subarray(0, bytes),
  contentType: '',
  ...more,
})

const hex = (prng) => (prng.below(2 ** 31) + 1).toString(16).padStart(8, '0')
const idOf = (prng) => hex(prng) + hex(prng)
export const randomName = (prng) => idOf(prng) + idOf(prng)

const job = (nth) => `jobs/${String(nth).padStart(12, '0')}`
const QUEUE_LENGTH = 100

export const SHAPES = {
  largeValues: (prng) => () => [put(`documents/${prng.below(Math.ceil(100 / SCALE))}`, 64 * 1024)],

  smallKeys: (prng) => () => [put(`users/${prng.below(100_000 / SCALE)}/profile`, 100)],

  /** So few keys that the records go to partitions. */
  counters: (prng) => () => [put(`counters/${prng.below(20)}`, 8)],

  logins: (prng) => () => [put(`logins/${randomName(prng)}`, 50, { ttlMs: TTL_MS })],

  queue() {
    let next = 0
    return () => {
      const commands = [put(job(next), 200)]
      if (next >= QUEUE_LENGTH) commands.push({ ...WRITE, op: 'delete', key: job(next - QUEUE_LENGTH) })
      next++
      return commands
    }
  },

  /** One lock per order. `held` receives the locks that were acquired. Every tenth holder crashes. */
  orders(prng, held) {
    let order = 0
    return () => {
      const lock = { op: 'lock', kind: 'lock', name: `orders/${order++}`, lease: idOf(prng), ttlMs: TTL_MS, waitMs: 0 }
      const unlocks = held.splice(0).flatMap((unlock) => (prng.chance(1, 10) ? [] : [unlock]))
      return [{ ...lock, owner: 'worker', value: Buffer.alloc(0) }, ...unlocks]
    }
  },

  /** A process that registers itself and writes once. Half of them exit without closing anything. */
  clients: (prng) => () => {
    const [session, lease] = [idOf(prng), idOf(prng)]
    const dedup = { kind: 'session', session, sequence: 1, acknowledgedBelow: 0 }
    const commands = [
      { op: 'session-open', session, ttlMs: TTL_MS },
      { op: 'lease-grant', lease, ttlMs: TTL_MS },
      put(`services/${randomName(prng)}`, 30, { lease, dedup }),
      put('last-start', 30, { dedup: { kind: 'key', key: session, fingerprint: lease } }),
    ]
    if (prng.chance(1, 2)) commands.push({ op: 'lease-revoke', lease }, { op: 'session-close', session })
    return commands
  },
}
