// Cursors that contain a revision are signed, so that an application can pass them to callers that it does not trust.
import { describe, expect, it, vi } from 'vitest'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

const BEFORE = { clusterVersion: SINCE.signedCursors - 1 }

/** Opens a store with three users, and a fourth that has been deleted. */
async function openUsers(path: string) {
  const { app, node } = await openApp()
  for (const name of ['ada', 'ben', 'cyd', 'dan'])
    await app.server.inject({ method: 'PUT', url: `/v1/kv/users/${name}`, payload: name })
  await app.server.inject({ method: 'DELETE', url: '/v1/kv/users/dan' })
  const info = node.nodeInfo()
  const nodeInfo = vi.spyOn(node, 'nodeInfo')
  const get = (cursor?: string, url = path) =>
    app.server.inject(`${url}&limit=1${cursor === undefined ? '' : `&cursor=${cursor}`}`)
  return {
    get,
    /** Makes the node stand for a member in another state. */
    become: (changes = {}) => nodeInfo.mockReturnValue({ ...info, ...changes }),
    next: async (cursor?: string): Promise<string> => {
      const response = await get(cursor)
      expect(response.statusCode).toBe(200)
      return response.json().cursor
    },
  }
}

// The unsigned cursors are those that 0.13.0 returns for the first page.
describe.each([
  ['/v1/kv?prefix=users/', 'AQYBCXVzZXJzL2JlbgZ1c2VyczBVc_bT8vssyQ'],
  ['/v1/history?prefix=users/', '6.0'],
  ['/v1/diff?prefix=users/&since=r1', '1.6.dXNlcnMvYmVu'],
])('the cursor of %s', (path, unsigned) => {
  it('is rejected if any character is changed, removed or added', async () => {
    const { get, next } = await openUsers(path)
    const cursor = await next()
    await next(cursor)
    for (let at = 0; at <= cursor.length; at++) {
      const [head, tail] = [cursor.slice(0, at), cursor.slice(at)]
      const replaced = ['', '0', '1', '2', '5', 'A', 'Q', 'g'].map((character) => head + character + tail.slice(1))
      for (const altered of [...replaced, `${head}0${tail}`, `${head}%C3%A9${tail.slice(1)}`]) {
        if (altered === cursor) continue
        expect((await get(altered)).json().code, altered).toBeOneOf(['BAD_PARAMETER', 'COMPACTED'])
      }
    }
  })

  it('is rejected for a wider range', async () => {
    const { get, next } = await openUsers(path)
    const response = await get(await next(), path.replace('users/', 'u'))
    expect(response.json().code).toBeOneOf(['BAD_PARAMETER', 'COMPACTED'])
  })

  it('is unsigned until the upgrade is finished, and then counts as compacted', async () => {
    const { get, next, become } = await openUsers(path)
    become(BEFORE)
    expect(await next()).toBe(unsigned)
    expect(await next(unsigned)).not.toMatch(/^s/)
    become()
    expectInjectedProblem(await get(unsigned), 410, 'COMPACTED')
  })

  it('stays signed on a member that has not applied the new cluster version yet', async () => {
    const { get, next, become } = await openUsers(path)
    const first = await next()
    become(BEFORE)
    const second = await next(first)
    expectInjectedProblem(await get(`s${'A'.repeat(22)}${unsigned}`), 410, 'COMPACTED')
    become()
    await next(second)
  })

  it('counts as compacted after a restore', async () => {
    const { get, next, become } = await openUsers(path)
    const cursor = await next()
    become({ store: 'main 0123456789abcdef' })
    const response = await get(cursor)
    expectInjectedProblem(response, 410, 'COMPACTED')
    expect(response.json().compactRevision).toBe(0)
  })

  it('can be retried elsewhere if the member does not know the ID of its store', async () => {
    const { get, next, become } = await openUsers(path)
    const cursor = await next()
    become({ clusterVersion: 1, store: 'main' })
    expectInjectedProblem(await get(cursor), 503, 'NOT_READY')
  })
})
