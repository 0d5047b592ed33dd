// From cluster version 7, the TTL of a waiter that renews its lease does not restart when it acquires the lock.
import { expect, test } from 'vitest'
import { WAIT_WHILE_RENEWED_MS } from '../../src/api/commands.ts'
import { Replica } from './replica.ts'

const [HOLDER, WAITER] = ['0000000000000001', '0000000000000002']
const lock = (lease, waitMs) =>
  ({ op: 'lock', kind: 'lock', name: 'l', lease, ttlMs: 100, waitMs, owner: '', value: Buffer.alloc(0) }) as const

test.each([
  [6, WAIT_WHILE_RENEWED_MS, 190],
  [7, WAIT_WHILE_RENEWED_MS, 101],
  [7, 2, 190],
  [7, 500, 190],
])(
  'at version %i, a waiter with a wait of %i ms that acquires the lock at 90 ms expires at %i',
  (version, waitMs, at) => {
    const replica = new Replica()
    replica.entry([{ op: 'raise-version', version }], 0)
    replica.entry([lock(HOLDER, 0), lock(WAITER, waitMs)], 0)
    replica.restart()
    expect([HOLDER, WAITER].map((lease) => replica.coordination.holdsLock(lease))).toEqual([true, false])
    replica.entry([{ op: 'lease-revoke', lease: HOLDER }], 90)
    expect(replica.coordination.lock('lock', 'l').holder.lease).toBe(WAITER)
    expect([HOLDER, WAITER].map((lease) => replica.coordination.holdsLock(lease))).toEqual([false, true])
    expect(replica.coordination.lease(WAITER).expiresAtMs).toBe(at)
  },
)
