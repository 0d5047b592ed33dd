// The Idempotency-Key header: what is passed to the node, and the response to a retry.
import { describe, expect, it } from 'vitest'
import type { InjectOptions } from 'fastify'
import type { DedupId } from '../../../src/api/commands.ts'
import type { CommandResult } from '../../../src/api/command-results.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { expectInjectedProblem, openApp, type TestApp } from './harness.ts'

const LEASE = '00000000000000ff'

async function onceOf(fixture: TestApp, request: InjectOptions, key = 'k-1'): Promise<DedupId | undefined> {
  await fixture.app.server.inject({ ...request, headers: { ...request.headers, 'idempotency-key': key } })
  const { writes, acquisitions } = fixture.node
  const command = writes.at(-1)?.command ?? acquisitions.at(-1)!.command
  return 'dedup' in command ? command.dedup : undefined
}

const put: InjectOptions = { method: 'PUT', url: '/v1/kv/a', payload: 'x' }

describe('Idempotency-Key', () => {
  it('stops counting towards the gauge when it expires, although nothing has evicted it', async () => {
    const fixture = await openApp()
    const counts: number[] = []
    for (const key of ['first', 'second', undefined]) {
      if (key !== undefined) await onceOf(fixture, put, key)
      // Cluster time advances only in small steps.
      for (let ms = 0; ms < 0.4 * KV_LIMITS.idempotencyMs; ms += 500) await fixture.node.advance(500)
      counts.push((await fixture.node.real.stats()).idempotencyKeys)
    }
    expect(counts).toEqual([1, 2, 1])
  })

  it.each([
    put,
    { method: 'DELETE', url: '/v1/kv/a' },
    { method: 'DELETE', url: '/v1/kv?prefix=a' },
    { method: 'POST', url: '/v1/kv/a?add=1' },
    { method: 'POST', url: '/v1/txn', payload: '{}' },
    { method: 'POST', url: '/v1/leases', payload: '{"ttl":1}' },
    { method: 'POST', url: `/v1/leases/${LEASE}/keepalive` },
    { method: 'DELETE', url: `/v1/leases/${LEASE}` },
    { method: 'DELETE', url: '/v1/locks/a?token=1' },
    { method: 'POST', url: '/v1/elections/a?token=1', payload: '{"value":"x"}' },
    { method: 'POST', url: '/v1/compact', payload: '{"revision":1}' },
  ] as InjectOptions[])('is passed on with %o', async (request) => {
    const once = await onceOf(await openApp(), request)
    expect(once).toEqual({ kind: 'key', key: 'k-1', fingerprint: expect.stringMatching(/^[0-9a-f]{16}$/) as string })
  })

  it('is passed on with a lock request', async () => {
    const fixture = await openApp()
    fixture.node.script = () => ({ kind: 'lock', revision: 1, token: 1, lease: LEASE, isHeld: true })
    const once = await onceOf(fixture, { method: 'POST', url: '/v1/locks/a', payload: '{"ttl":1}' })
    expect(once).toMatchObject({ key: 'k-1' })
  })

  it('has a fingerprint that covers the method, target, precondition, content type and body', async () => {
    const others: InjectOptions[] = [
      { method: 'DELETE', url: '/v1/kv/a' },
      { ...put, url: '/v1/kv/b' },
      { ...put, url: '/v1/kv/a?cas=1' },
      { ...put, payload: 'y' },
      { ...put, headers: { 'if-match': '*' } },
      { ...put, headers: { 'if-none-match': '*' } },
      { ...put, headers: { 'content-type': 'text/plain' } },
    ]
    const prints = new Set<string>()
    for (const request of [put, ...others]) {
      const once = await onceOf(await openApp(), request)
      if (once?.kind === 'key') prints.add(once.fingerprint)
    }
    expect(prints.size).toBe(others.length + 1)
    const again = await onceOf(await openApp(), {
      ...put,
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
    })
    expect(again).toEqual(await onceOf(await openApp(), put))
  })

  it.each([
    [{ kind: 'put', revision: 5, isCreated: true, previous: undefined }, 201, ''],
    [{ kind: 'put', revision: 5, isCreated: false, previous: undefined }, 200, ''],
    [{ kind: 'precondition-failed', revision: 7, currentRevision: 5 }, 412, 'PRECONDITION_FAILED'],
    [{ kind: 'refused', revision: 7, reason: 'lease-not-found' }, 404, 'LEASE_NOT_FOUND'],
  ] as [CommandResult, number, string][])('on a retry returns the original result %j', async (result, status, code) => {
    const fixture = await openApp()
    fixture.node.script = () => ({ kind: 'replayed', revision: 9, result })
    const response = await fixture.app.server.inject({ ...put, headers: { 'idempotency-key': 'k' } })
    expect([response.statusCode, response.headers['quorate-replayed']]).toEqual([status, 'true'])
    if (code === '') expect(response.headers['etag']).toBe('"5"')
    else expectInjectedProblem(response, status, code)
    fixture.node.script = () => undefined
    expect((await fixture.app.server.inject(put)).headers).not.toHaveProperty('quorate-replayed')
  })

  it.each([
    ['idempotency-mismatch', 422, 'IDEMPOTENCY_MISMATCH'],
    ['too-many-idempotency-keys', 429, 'OVERLOADED'],
  ] as const)('is rejected by the node as %s', async (reason, status, code) => {
    const fixture = await openApp()
    fixture.node.script = () => ({ kind: 'refused', revision: 3, reason })
    const response = await fixture.app.server.inject({ ...put, headers: { 'idempotency-key': 'k' } })
    expectInjectedProblem(response, status, code)
  })

  it('must be 1 to 128 visible characters, sent once', async () => {
    const fixture = await openApp()
    for (const key of ['', 'a b', 'a, b', 'ü', 'a'.repeat(129)])
      for (const request of [put, { method: 'POST', url: '/v1/txn', payload: '{}' } as const]) {
        const response = await fixture.app.server.inject({ ...request, headers: { 'idempotency-key': key } })
        expectInjectedProblem(response, 400, 'BAD_REQUEST')
      }
    expect(fixture.node.writes).toEqual([])
    expect(await onceOf(fixture, put, 'a'.repeat(128))).toMatchObject({ key: 'a'.repeat(128) })
  })

  it('may be a quoted string with spaces, and the quotes are part of the key', async () => {
    const fixture = await openApp()
    for (const key of ['"order 17, again"', '"a \\"b\\" \\\\"', '"17"', `"${' '.repeat(126)}"`])
      expect(await onceOf(fixture, put, key)).toMatchObject({ key })
    const { length } = fixture.node.writes
    for (const key of ['"a b', '"a b" c', '"a b", "c d"', '"a \\b"', '"é é"', `"${' '.repeat(127)}"`]) {
      const response = await fixture.app.server.inject({ ...put, headers: { 'idempotency-key': key } })
      expectInjectedProblem(response, 400, 'BAD_REQUEST')
    }
    expect(fixture.node.writes).toHaveLength(length)
  })

  it('is rejected on writes that do not support it, and ignored on reads', async () => {
    const fixture = await openApp()
    const headers = { 'idempotency-key': 'k' }
    const type = { 'content-type': 'application/vnd.quorate.batch' }
    const batch = { method: 'POST', url: '/v1/batch', headers: { ...headers, ...type }, payload: '\x01' } as const
    expectInjectedProblem(await fixture.app.server.inject(batch), 400, 'BAD_REQUEST')
    const transfer = { method: 'POST', url: '/v1/leader/transfer', headers } as const
    expectInjectedProblem(await fixture.app.server.inject(transfer), 400, 'BAD_REQUEST')
    expect((await fixture.app.server.inject({ url: '/v1/kv', headers })).statusCode).toBe(200)
  })
})
