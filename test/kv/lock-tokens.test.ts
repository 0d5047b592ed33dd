// All locks and elections share one sequence of fencing tokens, which no release, expiry or restart resets. Also covers
// leaving a queue with `onlyWaiting`.
import { describe, expect, test } from 'vitest'
import type { Command, LockKind } from '../../src/api/commands.ts'
import { Replica } from './replica.ts'

let leases = 0

function lock(name: string, kind: LockKind = 'lock'): Command {
  const lease = (++leases).toString(16).padStart(16, '0')
  const value = new Uint8Array(0)
  return { op: 'lock', kind, name, lease, ttlMs: 100, waitMs: 100, owner: '', value }
}

function tokenOf(replica: Replica, command: Command): number {
  const result = replica.do(command)
  if (result.kind !== 'lock') throw new Error(`a lock was answered ${result.kind}`)
  return result.token
}

describe('a fencing token', () => {
  test('exceeds all earlier tokens of any lock, even if the lock was free in between', () => {
    const replica = new Replica()
    const tokens: number[] = []
    for (const name of ['a', 'a', 'b', 'a']) {
      const token = tokenOf(replica, lock(name))
      tokens.push(token)
      replica.do({ op: 'unlock', kind: 'lock', name, token })
    }
    tokens.push(tokenOf(replica, lock('a', 'election')))
    expect(tokens).toEqual([1, 2, 3, 4, 5])
  })

  test('still increases after all leases have expired, and after a restart', () => {
    const replica = new Replica()
    const first = tokenOf(replica, lock('a'))
    replica.entry([replica.coordination.due(1_000)!], 1_000)
    expect(replica.coordination.lock('lock', 'a').holder).toBe(undefined)
    replica.restart()
    expect(tokenOf(replica, lock('a'))).toBe(first + 1)
  })
})

describe('held locks', () => {
  test('are listed in token order, in pages, with their number of waiters', () => {
    const replica = new Replica()
    for (const name of ['z', 'a', 'a', 'm']) tokenOf(replica, lock(name))
    tokenOf(replica, lock('z', 'election'))
    const seen = (after: number, max: number) =>
      replica.coordination
        .heldLocks(after, max)
        .map(({ kind, name, holder, waiting }) => [kind, name, holder.token, waiting])
    expect(seen(0, 3)).toEqual([
      ['lock', 'z', 1, 0],
      ['lock', 'a', 2, 1],
      ['lock', 'm', 4, 0],
    ])
    expect(seen(4, 3)).toEqual([['election', 'z', 5, 0]])
  })
})

const leave = (token: number): Command => ({ op: 'unlock', kind: 'lock', name: 'l', token, onlyWaiting: true })

describe('unlock with onlyWaiting', () => {
  test('removes a waiter, but not a holder', () => {
    const replica = new Replica()
    for (const name of ['l', 'l', 'l']) tokenOf(replica, lock(name))
    expect(replica.do(leave(3))).toMatchObject({ kind: 'unlocked', wasHeld: false })
    expect(replica.do(leave(1))).toMatchObject({ kind: 'refused', reason: 'held' })
    // The lock passes to the waiter in the same entry, just before its unlock.
    const release: Command = { op: 'unlock', kind: 'lock', name: 'l', token: 1 }
    expect(replica.entry([release, leave(2)])).toMatchObject([{ wasHeld: true }, { reason: 'held' }])
    expect(replica.coordination.lock('lock', 'l')).toMatchObject({ holder: { token: 2 }, queue: [] })
  })
})
