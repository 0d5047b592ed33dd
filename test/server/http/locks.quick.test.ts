// Locks and elections over HTTP: acquiring, abandoning, reading, releasing, proclaiming and observing.
import { describe, expect, it } from 'vitest'
import type { CommandResult } from '../../../src/api/command-results.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { enqueue, eventually, expectInjectedProblem, listenApp, openApp, type TestApp } from './harness.ts'

const LEASE = '00000000000000ff'
const held: CommandResult = { kind: 'lock', revision: 3, token: 1_234, lease: LEASE, isHeld: true }

const post = (fixture: TestApp, url: string, document: object) =>
  fixture.app.server.inject({ method: 'POST', url, payload: JSON.stringify(document) })

describe('a lock', () => {
  it('is acquired through its queue, and returns a fencing token', async () => {
    const fixture = await openApp({ newLeaseId: () => LEASE })
    fixture.node.script = () => held
    const response = await post(fixture, '/v1/locks/jobs/42%ff?timeout=1s', { ttl: '15s', wait: '10s', owner: 'me' })
    expect([response.statusCode, response.json()]).toEqual([200, { token: 1_234, lease: LEASE }])
    const { command, timeoutMs } = fixture.node.acquisitions[0]!
    expect([command, timeoutMs]).toEqual([
      {
        op: 'lock',
        kind: 'lock',
        name: 'jobs/42\xff',
        lease: LEASE,
        ttlMs: 15_000,
        waitMs: 10_000,
        owner: 'me',
        value: new Uint8Array(0),
      },
      1_000,
    ])
    await post(fixture, '/v1/locks/a', { ttl: 15 })
    expect(fixture.node.acquisitions[1]!.command).toMatchObject({ waitMs: 0, owner: '' })
  })

  it('returns 423 if it is held for the entire wait', async () => {
    const fixture = await openApp()
    const rejected = { kind: 'refused', revision: 3, reason: 'locked' } as const
    for (const result of [rejected, { ...held, isHeld: false }]) {
      fixture.node.script = () => result
      const response = await post(fixture, '/v1/locks/a', { ttl: 1, wait: 1 })
      expect(expectInjectedProblem(response, 423, 'LOCKED')).toMatchObject({
        outcome: 'not-applied',
        detail: expect.stringMatching(/^The lock ".+" is held by /),
      })
    }
    fixture.node.script = () => ({ kind: 'refused', revision: 3, reason: 'queue-full' })
    expectInjectedProblem(await post(fixture, '/v1/locks/a', { ttl: 1 }), 429, 'OVERLOADED')
    fixture.node.failure = new QuorateError('TIMEOUT', 'For a test.')
    expect(expectInjectedProblem(await post(fixture, '/v1/locks/a', { ttl: 1 }), 504, 'TIMEOUT').outcome).toBe(
      'unknown',
    )
  })

  it('is abandoned when the client disconnects', async () => {
    const fixture = await listenApp()
    await enqueue(fixture.node, 'lock', 'a')
    const connection = await fixture.connect()
    const body = '{"ttl":"15s","wait":"10s"}'
    const head = `POST /v1/locks/a HTTP/1.1\r\nHost: localhost:${fixture.port}\r\nContent-Length: ${body.length}\r\n\r\n`
    connection.send(head + body)
    await eventually(() => fixture.node.acquisitions.length).toBe(1)
    connection.close()
    await eventually(() => fixture.node.acquisitions[0]!.isAbandoned).toBe(true)
  })

  it('shows its holder and its queue', async () => {
    const fixture = await openApp()
    const url = '/v1/locks/a%ff'
    expect((await fixture.app.server.inject(url)).json()).toEqual({ name64: 'Yf8', holder: null, queue: [] })
    const holder = await enqueue(fixture.node, 'lock', 'a\xff', 'me')
    const waiter = await enqueue(fixture.node, 'lock', 'a\xff', 'you')
    expect((await fixture.app.server.inject(url)).json()).toEqual({ name64: 'Yf8', holder, queue: [waiter] })
  })

  it('can be released only with its token', async () => {
    const fixture = await openApp()
    fixture.node.script = () => ({ kind: 'unlocked', revision: 9, wasHeld: true })
    const response = await fixture.app.server.inject({ method: 'DELETE', url: '/v1/locks/a?token=1234' })
    expect([response.statusCode, response.json()]).toEqual([200, { wasHeld: true, revision: 9 }])
    expect(fixture.node.writes[0]!.command).toEqual({ op: 'unlock', kind: 'lock', name: 'a', token: 1_234 })
    for (const query of ['', '?token', '?token=0', '?token=x', '?token=1&x'])
      expectInjectedProblem(
        await fixture.app.server.inject({ method: 'DELETE', url: `/v1/locks/a${query}` }),
        400,
        'BAD_PARAMETER',
      )
    fixture.node.script = () => ({ kind: 'refused', revision: 9, reason: 'token-not-found' })
    const gone = await fixture.app.server.inject({ method: 'DELETE', url: '/v1/locks/a?token=9' })
    expectInjectedProblem(gone, 404, 'NOT_FOUND')
  })

  it('rejects invalid requests', async () => {
    const fixture = await openApp()
    for (const document of [
      {},
      { ttl: 0 },
      { ttl: 1, wait: '25h' },
      { ttl: 1, owner: 'x'.repeat(257) },
      { ttl: 1, value: '' },
    ])
      expectInjectedProblem(await post(fixture, '/v1/locks/a', document), 400, 'BAD_REQUEST')
    for (const name of ['', '%zz', 'a'.repeat(1_025)])
      for (const kind of ['locks', 'elections'])
        expectInjectedProblem(await post(fixture, `/v1/${kind}/${name}`, { ttl: 1 }), 400, 'BAD_REQUEST')
    expect(fixture.node.acquisitions).toEqual([])
  })
})

describe('the list of locks', () => {
  it('contains the held locks, with optional pagination', async () => {
    const { app, node } = await openApp()
    const hold = async (kind: 'lock' | 'election', name: string) => {
      const holder = await enqueue(node, kind, name, 'me')
      const waiters = []
      for (const waiter of ['you', 'them']) waiters.push({ ...(await enqueue(node, kind, name, waiter)), waitedMs: 0 })
      return { kind, name, holder, heldMs: 0, waiting: 2, waiters, remainingMs: 9_000 }
    }
    const ask = async (url: string) => (await app.server.inject(url)).json()
    const [first, second] = [await hold('lock', 'a/2'), await hold('election', 'a/1')]
    const cursor = String(first.holder.token)
    expect(await ask('/v1/locks')).toEqual({ locks: [first, second], more: false })
    expect(await ask('/v1/locks?limit=1')).toEqual({ locks: [first], more: true, cursor })
    expect(await ask(`/v1/locks?limit=1&cursor=${cursor}&consistency=stale`)).toEqual({ locks: [second], more: false })
    for (const query of ['cursor=x', 'cursor', 'limit=0', 'nonsense'])
      expectInjectedProblem(await app.server.inject(`/v1/locks?${query}`), 400, 'BAD_PARAMETER')
  })
})

describe('an election', () => {
  it('accepts a campaign with a value, and a new proclamation', async () => {
    const fixture = await openApp()
    fixture.node.script = (command) => (command.op === 'proclaim' ? { kind: 'proclaimed', revision: 4 } : held)
    const won = await post(fixture, '/v1/elections/a', { ttl: '15s', value: 'http://me', wait: '1m' })
    expect([won.statusCode, won.json()]).toEqual([200, { token: 1_234, lease: LEASE }])
    const campaign = { kind: 'election', name: 'a', value: Buffer.from('http://me'), waitMs: 60_000 }
    expect(fixture.node.acquisitions[0]!.command).toMatchObject(campaign)
    const proclaimed = await post(fixture, '/v1/elections/a?token=1234', { value64: '_w' })
    expect([proclaimed.statusCode, proclaimed.json()]).toEqual([200, { revision: 4 }])
    const command = { op: 'proclaim', name: 'a', token: 1_234, value: Buffer.from([0xff]) }
    expect(fixture.node.writes[0]!.command).toEqual(command)
    expectInjectedProblem(await post(fixture, '/v1/elections/a?token=1', { value: 'x', ttl: 1 }), 400, 'BAD_REQUEST')
    expectInjectedProblem(await post(fixture, '/v1/elections/a?token=1', {}), 400, 'BAD_REQUEST')
    expectInjectedProblem(
      await post(fixture, '/v1/elections/a', { ttl: 1, value: 'x'.repeat(4_097) }),
      400,
      'BAD_REQUEST',
    )
  })

  it('reports its leader, who can resign', async () => {
    const fixture = await openApp()
    const url = '/v1/elections/a'
    expect((await fixture.app.server.inject(url)).json()).toEqual({ name: 'a', leader: null, candidates: 0 })
    const leader = { ...(await enqueue(fixture.node, 'election', 'a', 'me', 'v')), value: 'v' }
    await enqueue(fixture.node, 'election', 'a')
    expect((await fixture.app.server.inject(`${url}?watch=false`)).json()).toEqual({ name: 'a', leader, candidates: 2 })
    fixture.node.script = () => ({ kind: 'unlocked', revision: 9, wasHeld: false })
    const resigned = await fixture.app.server.inject({ method: 'DELETE', url: `${url}?token=5` })
    expect(resigned.json()).toEqual({ wasHeld: false, revision: 9 })
    expect(fixture.node.writes[0]!.command).toMatchObject({ op: 'unlock', kind: 'election', token: 5 })
  })

  it('streams each new leader in both formats until either side closes', async () => {
    const fixture = await listenApp()
    const observe = async (accept: string) => {
      const connection = await fixture.connect()
      connection.send(
        `GET /v1/elections/a?watch HTTP/1.1\r\nHost: localhost:${fixture.port}\r\nAccept: ${accept}\r\n\r\n`,
      )
      expect((await connection.head()).status).toBe(200)
      return connection
    }
    const events = await observe('*/*')
    const lines = await observe('application/x-ndjson')
    await lines.streamed('null')
    const { token, lease } = await enqueue(fixture.node, 'election', 'a', 'me', 'v')
    const none = '{"leader":null,"revision":1}'
    const some = `{"leader":{"token":${token},"lease":"${lease}","owner":"me","value":"v"},"revision":${fixture.node.revision}}`
    expect(await events.streamed('"v"')).toBe(`event: leader\ndata: ${none}\n\nevent: leader\ndata: ${some}\n\n`)
    expect(await lines.streamed('"v"')).toContain(`\n{"event":"leader",${some.slice(1)}\n`)
    events.close()
    await eventually(() => fixture.node.observations[0]!.isCancelled).toBe(true)
    await fixture.app.drain()
    await lines.streamEnd()
    expect(fixture.node.observations[1]!.isCancelled).toBe(true)
    // A read barrier comes first, because another node may already have reported a later leader.
    expect(fixture.node.inspections).toMatchObject([{ consistency: 'linearizable' }, { consistency: 'linearizable' }])
    const lonely = await openApp()
    lonely.node.failure = new QuorateError('NO_LEADER', 'For a test.')
    expectInjectedProblem(await lonely.app.server.inject('/v1/elections/a?watch'), 503, 'NO_LEADER')
    expect(lonely.node.observations).toEqual([])
    const full = await openApp()
    full.node.observe = () => {
      throw new QuorateError('OVERLOADED', 'For a test.')
    }
    expectInjectedProblem(await full.app.server.inject('/v1/elections/a?watch'), 429, 'OVERLOADED')
  })
})
