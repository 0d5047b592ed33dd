// Administrators that the node's operator creates: the first one, and a rescue token when all others are lost.
import { describe, expect, it } from 'vitest'
import { rescue } from '../../src/node/auth/administrator.ts'
import { WALL_MS } from '../../src/testing/memory-member.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { WriteFixture } from './write-fixture.ts'

const HASH = 'a'.repeat(64)
const credentials = { tokenId: HASH.slice(0, 16), hash: HASH }
const nothing = () => {}
const isOfToken = (text) => text.startsWith('the token in --admin-token-file is not valid')
const LEASE = '0000000000000001'

/** Writes through a node, anonymously or with the admin token, and returns the outcome. */
async function ask(cluster, token, command) {
  const responses = []
  const node = cluster.node('n1').nodeFor(token)
  node.write(command, 5_000, (outcome) => responses.push(outcome.code ?? outcome.reason ?? outcome.kind))
  await cluster.until(() => responses.length > 0)
  return responses[0]
}

const put = {
  op: 'put',
  key: 'a',
  value: Buffer.from('x'),
  contentType: '',
  condition: { kind: 'none' },
  wantsPrevious: false,
}
const grant = { op: 'lease-grant', lease: LEASE, ttlMs: 60_000 }
const enforce = { op: 'auth', isFirst: false, changes: [{ kind: 'mode', mode: 'enforce' }] }

describe('the token in --admin-token-file', () => {
  it('is required from the very first request to a new store', async () => {
    const cluster = new MemoryCluster(1, { adminTokenHash: HASH })
    await cluster.start('n1')
    await cluster.until(() => cluster.leader !== undefined)
    const outcomes = new Set()
    const first = { op: 'auth', isFirst: true, changes: enforce.changes }
    for (let round = 0; round < 40; round++) {
      const { ok: isReady } = cluster.node('n1').readiness()
      for (const command of [put, grant, first]) {
        const outcome = await ask(cluster, undefined, command)
        outcomes.add(outcome)
        expect(isReady && outcome === 'NOT_READY').toBe(false)
      }
      await cluster.advance(50)
    }
    const refusals = new Set(['NO_LEADER', 'NOT_READY', 'auth-exists', 'UNAUTHENTICATED'])
    expect([...outcomes].filter((outcome) => !refusals.has(outcome))).toEqual([])
    expect(cluster.node('n1').permissions()).toMatchObject({ mode: 'enforce', accounts: [{ name: 'admin' }] })
    expect(await ask(cluster, credentials, put)).toBe('put')
  })

  it('keeps a new store from reporting that accounts are off', async () => {
    const cluster = new MemoryCluster(1, { adminTokenHash: HASH })
    await cluster.start('n1')
    const self = () => cluster.node('n1').nodeFor(undefined).self()
    await expect(self()).rejects.toMatchObject({ code: 'NOT_READY' })
    await cluster.until(() => cluster.node('n1').readiness().ok)
    expect(await self()).toMatchObject({ mode: 'enforce', account: '' })
  })
})

it('the first token of an additional store has its origin and creation time', async () => {
  const cluster = await MemoryCluster.started(1, {
    adminTokenHash: HASH,
    settingsOf: () => ({ store: 'orders' }),
  })
  await cluster.until(() => cluster.node('n1').permissions().tokens.length > 0)
  const [{ note, createdAtMs }] = cluster.node('n1').permissions().tokens
  expect(note).toBe('from quorate store create')
  expect(createdAtMs).toBeGreaterThanOrEqual(WALL_MS)
})

describe('a store that is already in use when the file is configured', () => {
  it('enforces accounts, and reports a later token that has no effect', async () => {
    const warnings = []
    const logger = { debug: nothing, info: nothing, warn: (_, text) => warnings.push(text), error: nothing }
    const cluster = await MemoryCluster.started(1, { logger })
    const lock = { op: 'lock', kind: 'lock', name: 'l', ttlMs: 1_000, waitMs: 0, owner: '', value: Buffer.alloc(0) }
    expect(await ask(cluster, undefined, { ...lock, lease: LEASE })).toBe('lock')
    await cluster.advance(3_000)
    await cluster.stop('n1')
    cluster.adminTokenHash = HASH
    await cluster.start('n1')
    await cluster.until(() => cluster.leader !== undefined && cluster.node('n1').permissions().mode !== 'off')
    expect(cluster.node('n1').permissions()).toMatchObject({ mode: 'enforce', accounts: [{ name: 'admin' }] })
    expect(await ask(cluster, undefined, put)).toBe('UNAUTHENTICATED')
    // A different token in the file has no effect, which the operator may not expect.
    await cluster.stop('n1')
    cluster.adminTokenHash = 'b'.repeat(64)
    await cluster.start('n1')
    await cluster.until(() => warnings.some(isOfToken))
    await cluster.advance(3_000)
    expect(warnings.filter(isOfToken)).toHaveLength(1)
  })

  it('enforces accounts even if only a follower has the file', async () => {
    const cluster = await MemoryCluster.started(3)
    const { leader } = cluster
    const { name } = cluster.members.find((member) => member.name !== leader)
    await cluster.stop(name)
    cluster.adminTokenHash = HASH
    await cluster.start(name)
    await cluster.until(() => cluster.node(leader).authMode() === 'enforce')
    expect(cluster.leader).toBe(leader)
  })
})

describe('a rescue', () => {
  it('with an invalid hash or time is rejected, because no node could decode the entry', async () => {
    const fixture = new WriteFixture()
    const { writes } = fixture
    await expect(rescue(writes, 'nonsense', 0)).rejects.toThrow('invalid token id')
    await expect(rescue(writes, HASH, NaN)).rejects.toThrow('a time must be')
    fixture.clock.settle()
    expect(fixture.sent).toEqual([])
  })
})
