// Finishing an upgrade over HTTP, and append, an operation that requires the new cluster version.
import { describe, expect, it, vi } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

describe('POST /v1/cluster/version', () => {
  const url = '/v1/cluster/version'

  it('accepts an optional version and a list of lost members', async () => {
    const { app, node } = await openApp()
    const raise = vi.spyOn(node, 'raiseClusterVersion').mockResolvedValue(2)
    for (const payload of ['', '{}', '{"to":2,"without":["n2","n3"]}', '{"without":[]}']) {
      const response = await app.server.inject({ method: 'POST', url, payload })
      expect([response.statusCode, response.payload]).toEqual([200, '{"clusterVersion":2}'])
    }
    const plain = [undefined, []]
    expect(raise.mock.calls).toEqual([plain, plain, [2, ['n2', 'n3']], plain])
  })

  it('rejects any other body, parameter or method', async () => {
    const { app, node } = await openApp()
    const raise = vi.spyOn(node, 'raiseClusterVersion')
    const bad = ['[]', '2', '{"to":0}', '{"to":"2"}', '{"to":1.5}', '{"without":"n3"}', '{"without":[3]}']
    for (const payload of [...bad, '{"without":["a b"]}', '{"without":null}', '{"version":2}'])
      expectInjectedProblem(await app.server.inject({ method: 'POST', url, payload }), 400, 'BAD_REQUEST')
    expectInjectedProblem(await app.server.inject({ method: 'POST', url: `${url}?to=2` }), 400, 'BAD_PARAMETER')
    expectInjectedProblem(await app.server.inject(url), 405, 'METHOD_NOT_ALLOWED')
    expect(raise.mock.calls).toEqual([])
  })

  it("returns the leader's error", async () => {
    const { app, node } = await openApp()
    node.raiseClusterVersion = () => Promise.reject(new QuorateError('CONFLICT', 'n3 runs release 0.1.0: upgrade it.'))
    const response = await app.server.inject({ method: 'POST', url })
    expectInjectedProblem(response, 409, 'CONFLICT')
    expect(response.json()).toMatchObject({ detail: 'n3 runs release 0.1.0: upgrade it.', outcome: 'not-applied' })
  })
})

describe('POST ?append', () => {
  it('appends the body and honors write preconditions', async () => {
    const { app, node } = await openApp()
    node.script = () => ({ kind: 'put', revision: 7, isCreated: node.writes.length === 1, previous: undefined })
    const post = (parameters: string) =>
      app.server.inject({ method: 'POST', url: `/v1/kv/log?${parameters}`, payload: 'line' })
    expect(await post('append')).toMatchObject({ statusCode: 201, payload: '', headers: { etag: '"7"' } })
    expect(await post('append&cas=7&fence=jobs:3')).toMatchObject({ statusCode: 200 })
    expect(node.writes[1]!.command).toMatchObject({
      op: 'append',
      key: 'log',
      condition: { kind: 'revision', revision: 7 },
      fence: { lock: 'jobs', token: 3 },
    })
    for (const parameters of ['append&add=1', 'append&ttl=5s', 'append&prev', 'append=x', 'append=false', 'appended'])
      expectInjectedProblem(await post(parameters), 400, 'BAD_PARAMETER')
    expect(node.writes).toHaveLength(2)
  })

  it('returns 409 until the upgrade is finished', async () => {
    const { app, node } = await openApp()
    node.script = () => ({ kind: 'refused', revision: 7, reason: 'upgrade-pending' })
    const response = await app.server.inject({ method: 'POST', url: '/v1/kv/log?append', payload: 'line' })
    expectInjectedProblem(response, 409, 'UPGRADE_PENDING')
    expect(response.json()).toMatchObject({ detail: expect.stringContaining('quorate upgrade finish') as string })
  })
})
