// Leases, leased keys, counters and fencing over HTTP.
import { describe, expect, it } from 'vitest'
import type { CommandResult } from '../../../src/api/command-results.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { compactAt, expectInjectedProblem, grantLease, openApp, type TestApp } from './harness.ts'

const LEASE = '00000000000000ff'

const post = (fixture: TestApp, url: string, document?: object) =>
  fixture.app.server.inject({
    method: 'POST',
    url,
    ...(document === undefined ? {} : { payload: JSON.stringify(document) }),
  })

const scripted = async (result: CommandResult): Promise<TestApp> => {
  const fixture = await openApp()
  fixture.node.script = () => result
  return fixture
}

describe('a lease', () => {
  it('is granted with a TTL and a generated or caller-supplied id', async () => {
    const fixture = await openApp()
    const granted = await post(fixture, '/v1/leases', { ttl: '30s' })
    expect([granted.statusCode, granted.json()]).toEqual([
      201,
      { id: expect.stringMatching(/^[0-7][0-9a-f]{15}$/) as string, ttlMs: 30_000 },
    ])
    expect((await post(fixture, '/v1/leases', { ttl: 5, id: LEASE })).json()).toEqual({ id: LEASE, ttlMs: 5_000 })
    for (const document of [{}, { ttl: 0 }, { ttl: '3651d' }, { ttl: '30x' }, { ttl: 1, id: 'FF' }, { ttl: 1, x: 1 }])
      expectInjectedProblem(await post(fixture, '/v1/leases', document), 400, 'BAD_REQUEST')
    const taken = await scripted({ kind: 'refused', revision: 1, reason: 'lease-exists' })
    expectInjectedProblem(await post(taken, '/v1/leases', { ttl: 1, id: LEASE }), 409, 'CONFLICT')
    const full = await scripted({ kind: 'refused', revision: 1, reason: 'too-many-leases' })
    const response = expectInjectedProblem(await post(full, '/v1/leases', { ttl: 1 }), 429, 'OVERLOADED')
    expect(response).toMatchObject({ outcome: 'not-applied', retryAfterMs: 100 })
  })

  it('can be kept alive unless it has expired', async () => {
    const fixture = await scripted({ kind: 'lease', revision: 1, lease: LEASE, ttlMs: 30_000 })
    const alive = await post(fixture, `/v1/leases/${LEASE}/keepalive`)
    expect([alive.statusCode, alive.json()]).toEqual([200, { ttlMs: 30_000 }])
    expect(fixture.node.writes[0]!.command).toEqual({ op: 'lease-keep-alive', lease: LEASE })
    const gone = await scripted({ kind: 'refused', revision: 1, reason: 'lease-not-found' })
    expectInjectedProblem(await post(gone, `/v1/leases/${LEASE}/keepalive`), 404, 'LEASE_NOT_FOUND')
  })

  it('is revoked with its keys, in one revision', async () => {
    const fixture = await scripted({ kind: 'lease-revoked', revision: 8, count: 3 })
    const response = await fixture.app.server.inject({ method: 'DELETE', url: `/v1/leases/${LEASE}` })
    expect([response.statusCode, response.json()]).toEqual([200, { deleted: 3, revision: 8 }])
  })

  it('can be read individually or listed', async () => {
    const fixture = await openApp()
    await grantLease(fixture.node, LEASE)
    for (const key of ['a', '%ff'])
      await fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/${key}?lease=${LEASE}` })
    await fixture.node.advance(100)
    // A linearizable read resets the staleness.
    await fixture.node.keys()
    const seen = { id: LEASE, ttlMs: 30_000, remainingMs: 29_900, keyCount: 2 }
    const one = await fixture.app.server.inject(`/v1/leases/${LEASE}?consistency=stale`)
    expect(one.json()).toEqual({ ...seen, keys: ['a'], keys64: ['_w'] })
    expect(one.headers).toMatchObject({ 'quorate-staleness-ms': '0', 'cache-control': 'no-store' })
    expect(fixture.node.inspections.at(-1)).toMatchObject({ consistency: 'stale' })
    expect((await fixture.app.server.inject('/v1/leases')).json()).toEqual({ leases: [seen], more: false })
    expectInjectedProblem(await fixture.app.server.inject('/v1/leases/00000000000000fe'), 404, 'LEASE_NOT_FOUND')
    const ids = ['x', 'ff', '00000000000000FF', '0000000000000000', '8000000000000000', '']
    for (const id of ids) expectInjectedProblem(await fixture.app.server.inject(`/v1/leases/${id}`), 400, 'BAD_REQUEST')
  })
})

describe('the list of leases', () => {
  it('contains all leases', async () => {
    const fixture = await openApp()
    const ids = Array.from({ length: 1_500 }, (_, at) => (at + 1).toString(16).padStart(16, '0'))
    await Promise.all(ids.map((lease) => grantLease(fixture.node, lease)))
    const { leases, more } = (await fixture.app.server.inject('/v1/leases')).json<{
      leases: unknown[]
      more: boolean
    }>()
    expect([leases.length, more]).toEqual([1_500, false])
  })

  it('is paginated by id if a limit is given', async () => {
    const fixture = await openApp()
    const ids = [1, 2, 3].map((at) => at.toString(16).padStart(16, '0'))
    for (const lease of ids) await grantLease(fixture.node, lease)
    const page = async (query: string) => {
      const response = (await fixture.app.server.inject(`/v1/leases?${query}`)).json<{
        leases: { id: string }[]
        more: boolean
        cursor?: string
      }>()
      return { ids: response.leases.map(({ id }) => id), more: response.more, cursor: response.cursor }
    }
    const first = await page('limit=2')
    expect(first).toEqual({ ids: ids.slice(0, 2), more: true, cursor: ids[1] })
    expect(await page(`limit=2&cursor=${first.cursor}`)).toEqual({ ids: ids.slice(2), more: false, cursor: undefined })
    expect((await page('limit=3')).more).toBe(false)
    for (const wrong of ['limit=0', 'limit=1001', 'cursor=x', 'cursor', 'after=1'])
      expectInjectedProblem(await fixture.app.server.inject(`/v1/leases?${wrong}`), 400, 'BAD_PARAMETER')
  })
})

const put = (fixture: TestApp, query: string) =>
  fixture.app.server.inject({ method: 'PUT', url: `/v1/kv/a?${query}`, payload: 'x' })

describe('an expiring key', () => {
  it.each([
    ['ttl=30s', { ttlMs: 30_000 }],
    ['ttl=500ms', { ttlMs: 500 }],
    ['ttl=2', { ttlMs: 2_000 }],
    ['ttl=3m', { ttlMs: 180_000 }],
    ['ttl=1h', { ttlMs: 3_600_000 }],
    ['ttl=1d', { ttlMs: 86_400_000 }],
    [`lease=${LEASE}`, { lease: LEASE }],
    ['fence=jobs/42:7', { fence: { lock: 'jobs/42', token: 7 } }],
    ['fence=a:b:7&ttl=1s', { fence: { lock: 'a:b', token: 7 }, ttlMs: 1_000 }],
    ['fence=%C3%BC:7', { fence: { lock: '\xc3\xbc', token: 7 } }],
  ])('is written with ?%s', async (query, expected) => {
    const fixture = await scripted({ kind: 'put', revision: 2, isCreated: true, previous: undefined })
    expect((await put(fixture, query)).statusCode).toBe(201)
    const {
      op: _,
      key: __,
      value: ___,
      contentType: ____,
      condition: _____,
      wantsPrevious: ______,
      ...rest
    } = fixture.node.writes[0]!.command as unknown as Record<string, unknown>
    expect(rest).toEqual(expected)
  })

  it('keeps its lease with lease=keep, if the revision is given', async () => {
    const fixture = await openApp()
    await grantLease(fixture.node, LEASE, 1_000)
    await put(fixture, `lease=${LEASE}`)
    expect((await put(fixture, 'lease=keep&cas=2')).statusCode).toBe(200)
    expect(fixture.node.writes.at(-1)!.command).toMatchObject({ lease: LEASE, condition: { revision: 2 } })
    expectInjectedProblem(await put(fixture, 'lease=keep&cas=2'), 412, 'PRECONDITION_FAILED')
    await put(fixture, 'prev')
    expect((await put(fixture, 'lease=keep&cas=4')).statusCode).toBe(200)
    expect(fixture.node.writes.at(-1)!.command).not.toHaveProperty('lease')
    for (const query of ['lease=keep', 'lease=keep&cas=5&ttl=1s'])
      expectInjectedProblem(await put(fixture, query), 400, 'BAD_PARAMETER')
    fixture.node.failure = new QuorateError('TIMEOUT', 'For a test.')
    const failed = expectInjectedProblem(await put(fixture, 'lease=keep&cas=5'), 504, 'TIMEOUT')
    expect(failed.outcome).toBe('not-applied')
  })

  it('reports its lease and remaining TTL in headers and JSON', async () => {
    const fixture = await openApp()
    await grantLease(fixture.node, LEASE, 1_000)
    await put(fixture, `lease=${LEASE}`)
    await fixture.node.advance(100)
    const lasting = { 'quorate-lease': LEASE, 'quorate-ttl-ms': '900' }
    expect((await fixture.app.server.inject('/v1/kv/a')).headers).toMatchObject(lasting)
    const known = { url: '/v1/kv/a', headers: { 'if-none-match': '"2"' } }
    expect((await fixture.app.server.inject(known)).headers).toMatchObject(lasting)
    const past = await fixture.app.server.inject('/v1/kv/a?revision=2')
    expect(past.headers['quorate-lease']).toBe(LEASE)
    expect(past.headers).not.toHaveProperty('quorate-ttl-ms')
  })

  it.each([
    ['fenced', 412, 'PRECONDITION_FAILED'],
    ['lease-not-found', 404, 'LEASE_NOT_FOUND'],
    ['lease-full', 409, 'LEASE_FULL'],
  ] as const)('is rejected as %s', async (reason, status, code) => {
    const fixture = await scripted({ kind: 'refused', revision: 1, reason })
    expectInjectedProblem(await put(fixture, 'fence=a:7'), status, code)
  })
})

describe('a counter', () => {
  it('is incremented, starting from 0 if absent', async () => {
    const fixture = await openApp()
    const first = await post(fixture, '/v1/kv/n?add=42')
    expect([first.statusCode, first.json(), first.headers['quorate-revision']]).toEqual([
      200,
      { value: '42', revision: 2 },
      '2',
    ])
    expect((await post(fixture, '/v1/kv/n?add=-50')).json()).toEqual({ value: '-8', revision: 3 })
    expect((await fixture.app.server.inject('/v1/kv/n')).payload).toBe('-8')
    expect((await post(fixture, '/v1/kv/n?add=9223372036854775807&cas=3')).json()).toMatchObject({
      value: '9223372036854775799',
    })
    expectInjectedProblem(await post(fixture, '/v1/kv/n?add=1&cas=3'), 412, 'PRECONDITION_FAILED')
  })

  it('accepts only an int64', async () => {
    const fixture = await openApp()
    const bad = [
      '',
      '?add',
      '?add=',
      '?add=x',
      '?add=1.5',
      '?add=%2B1',
      '?add=9223372036854775808',
      '?add=1&add=1',
      '?add=1&lease=0000000000000001',
      '?add=1&prev',
    ]
    for (const query of bad) expectInjectedProblem(await post(fixture, `/v1/kv/n${query}`), 400, 'BAD_PARAMETER')
    expect(fixture.node.writes).toEqual([])
    const text = await scripted({ kind: 'refused', revision: 1, reason: 'not-a-number' })
    expect(expectInjectedProblem(await post(text, '/v1/kv/n?add=1'), 409, 'NOT_A_NUMBER').outcome).toBe('not-applied')
  })
})

describe('a key at an earlier revision', () => {
  it('can be read until that revision is compacted', async () => {
    const fixture = await openApp()
    for (const payload of ['one', 'two']) await fixture.app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload })
    const then = await fixture.app.server.inject('/v1/kv/a?revision=2')
    expect([then.payload, then.headers['etag'], then.headers['quorate-revision']]).toEqual(['one', '"2"', '3'])
    expectInjectedProblem(await fixture.app.server.inject('/v1/kv/a?revision=1'), 404, 'KEY_NOT_FOUND')
    expectInjectedProblem(await fixture.app.server.inject('/v1/kv/a?revision=4'), 400, 'BAD_PARAMETER')
    await compactAt(fixture.node, 3)
    const gone = await fixture.app.server.inject('/v1/kv/a?revision=2')
    expect(expectInjectedProblem(gone, 410, 'COMPACTED')).toMatchObject({ compactRevision: 3 })
  })
})
