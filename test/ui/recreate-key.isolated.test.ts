// Tests that the web UI gives a recreated key a longer life only after a question.
import { afterAll, expect, it, vi } from 'vitest'

const confirmAction = vi.hoisted(() => vi.fn())
vi.mock('../../src/ui/components/notifications.ts', () => ({ confirmAction }))
vi.stubGlobal('location', { origin: 'http://127.0.0.1', pathname: '/' })
vi.stubGlobal('sessionStorage', { getItem: () => null })
vi.stubGlobal('document', new EventTarget())
vi.useFakeTimers({ toFake: ['setInterval', 'Date', 'performance'] })
const { recreateKey } = await import('../../src/ui/views/recreate-key.ts')
const { now } = await import('../../src/ui/components/clock.ts')
afterAll(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const PROBLEMS = {
  'lease-not-found': { status: 404, code: 'LEASE_NOT_FOUND' },
  'foreign-lease': { status: 403, code: 'PERMISSION_DENIED', reason: 'foreign-lease' },
  'no-permission': { status: 403, code: 'PERMISSION_DENIED' },
}

/** Recreates a key that was read ten seconds ago. Returns the lifetimes of the accepted writes, and the questions. */
async function recreate(former, rejection, isConfirmed) {
  const written = []
  vi.stubGlobal('fetch', async (url) => {
    const query = new URL(url).searchParams
    const headers = { 'Quorate-Node': 'n1', ETag: '"9"' }
    if (query.has('lease') && rejection !== undefined) {
      const { status, ...problem } = PROBLEMS[rejection]
      return Response.json({ ...problem, detail: 'The lease, in any wording.' }, { status, headers })
    }
    written.push(query.get('lease') ?? query.get('ttl') ?? 'permanent')
    return new Response(null, { status: 201, headers })
  })
  confirmAction.mockReset().mockResolvedValue(isConfirmed)
  const readAt = now()
  vi.advanceTimersByTime(10_000)
  await recreateKey('a', { value: new Uint8Array(0), contentType: '' }, { ...former, readAt })
  return { written, questions: confirmAction.mock.calls.map(([{ action }]) => action) }
}

it.each([
  ['a permanent key', {}, undefined, 'permanent'],
  ['a key whose lease exists', { lease: 'L', ttlMs: 1 }, undefined, 'L'],
  ['a key whose own TTL has time left', { lease: 'L', ttlMs: 60_000, isOwnTtl: true }, 'lease-not-found', '50000ms'],
])('%s returns without a question', async (_, former, rejection, lifetime) => {
  expect(await recreate(former, rejection, false)).toEqual({ written: [lifetime], questions: [] })
})

it.each([
  ['its own TTL has run out', { ttlMs: 10_000, isOwnTtl: true }, 'lease-not-found', 'without expiry', 'permanent'],
  ['its TTL is unknown', {}, 'lease-not-found', 'without expiry', 'permanent'],
  ["its owner's lease is gone", { ttlMs: 60_000 }, 'lease-not-found', 'for 50s', '50000ms'],
  ['its lease belongs to another account', { ttlMs: 60_000 }, 'foreign-lease', 'for 50s', '50000ms'],
])('a key needs a confirmation if %s', async (_, former, rejection, action, lifetime) => {
  const questions = [`Recreate ${action}`]
  expect(await recreate({ ...former, lease: 'L' }, rejection, false)).toEqual({ written: [], questions })
  expect(await recreate({ ...former, lease: 'L' }, rejection, true)).toEqual({ written: [lifetime], questions })
})

it('a missing permission for the key is reported without a question', async () => {
  await expect(recreate({ lease: 'L' }, 'no-permission', true)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  expect(confirmAction).not.toHaveBeenCalled()
})
