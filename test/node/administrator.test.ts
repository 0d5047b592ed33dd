// The administrator that the operator of the nodes makes: at the beginning, or when there is no other one left.
import { describe, expect, it } from 'vitest'
import { rescue } from '../../src/node/auth/administrator.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { WriteFixture } from './write-fixture.ts'

const HASH = 'a'.repeat(64)
const credentials = { tokenId: HASH.slice(0, 16), hash: HASH }
const nothing = () => {}
const isOfToken = (text) => text.startsWith('the token in --admin-token-file is not valid')
const LEASE = '0000000000000001'

/** The outcome of a write through a node, without a token or with that of the administrator. */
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
  it('is needed from the beginning of a new store: nobody comes before it', async () => {
    const cluster = new MemoryCluster(1, { isNew: true, adminTokenHash: HASH })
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
})

describe('a store that is in use when its nodes get the file', () => {
  it('stays open to all until the operator says otherwise, also if it has locks only', async () => {
    const warnings = []
    const logger = { debug: nothing, info: nothing, warn: (_, text) => warnings.push(text), error: nothing }
    const cluster = await MemoryCluster.started(1, { isNew: true, logger })
    const lock = { op: 'lock', kind: 'lock', name: 'l', ttlMs: 1_000, waitMs: 0, owner: '', value: Buffer.alloc(0) }
    expect(await ask(cluster, undefined, { ...lock, lease: LEASE })).toBe('lock')
    await cluster.advance(3_000)
    await cluster.stop('n1')
    cluster.adminTokenHash = HASH
    await cluster.start('n1')
    await cluster.until(() => cluster.leader !== undefined && cluster.node('n1').permissions().mode !== 'off')
    expect(cluster.node('n1').permissions()).toMatchObject({ mode: 'permissive', accounts: [{ name: 'admin' }] })
    expect(await ask(cluster, undefined, put)).toBe('put')
    // Another token in the file changes nothing, and somebody may count on it.
    await cluster.stop('n1')
    cluster.adminTokenHash = 'b'.repeat(64)
    await cluster.start('n1')
    await cluster.until(() => warnings.some(isOfToken))
    await cluster.advance(3_000)
    expect(warnings.filter(isOfToken)).toHaveLength(1)
  })
})

describe('a rescue', () => {
  it('with an invalid hash or time is refused, because no node could read the entry', async () => {
    const fixture = new WriteFixture()
    const { writes } = fixture
    await expect(rescue(writes, 'nonsense', 0)).rejects.toThrow('not the id of a token')
    await expect(rescue(writes, HASH, NaN)).rejects.toThrow('a time must be')
    fixture.clock.settle()
    expect(fixture.sent).toEqual([])
  })
})
