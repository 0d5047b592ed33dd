// A snapshot brings changes that this node has missed: revoked permissions, and history beyond the node's own limit.
import { afterEach, expect, it } from 'vitest'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'

const NEVER = 2 ** 50

let cluster: MemoryCluster
afterEach(() => cluster?.close())

/** n1 is the leader and keeps a short log. */
async function started(more = {}) {
  const logRetention = { retainBytes: 4_000, retainEntries: 20 }
  cluster = await MemoryCluster.started(3, { logRetention, ...more })
  await cluster.settled(cluster.node('n1').transferLeadership('n1'))
  await cluster.until(() => cluster.leader === 'n1')
}

/** Writes as the administrator, if there is one. */
async function must(name: string, command) {
  const responses: { readonly kind: string }[] = []
  const node = cluster.node(name).nodeFor(credentialsOf('admin'))
  node.write(command, 5_000, (outcome) => responses.push(outcome))
  await cluster.until(() => responses.length > 0)
  expect(responses).toEqual([expect.objectContaining({ kind: command.op === 'put' ? 'put' : 'auth-changed' })])
}

const put = (name: string, key: string) =>
  must(name, { op: 'put', key, value: key, contentType: '', condition: { kind: 'none' }, wantsPrevious: false })

/** Partitions n3 while `meanwhile` runs, and then writes enough that n3 needs a snapshot. */
async function withoutHearing(meanwhile: () => Promise<void>, writes: number) {
  cluster.isolate('n3')
  await meanwhile()
  for (let write = 0; write < writes; write++) await put('n1', `k${write % 7}`)
  await cluster.advance(500)
  // This entry makes the log compaction durable.
  await put('n1', 'last')
  cluster.rejoin('n3')
  await cluster.until(() => cluster.states.get('n3')!.receivedIndex > 0)
}

it('a watch with a revoked token ends before it catches up, and receives nothing more', async () => {
  await started()
  const changes = [
    { kind: 'role', name: 'reader', role: { grants: [{ prefix: '', allow: ['read'] }], cluster: [] } },
    { kind: 'account', name: 'admin', account: { roles: ['admin'] } },
    { kind: 'account', name: 'shop', account: { roles: ['reader'] } },
    tokenFor('admin'),
    tokenFor('shop'),
    { kind: 'mode', mode: 'enforce' },
  ]
  await must('n1', { op: 'auth', isFirst: true, changes })
  const told: string[] = []
  const [range, rest] = [ALL_KEYS, { fromRevision: undefined, wantsInitial: false, wantsPrevious: false }]
  const watching = cluster
    .node('n3')
    .nodeFor(credentialsOf('shop'))
    .watch(
      { range, ...rest, only: undefined, timeoutMs: 5_000 },
      {
        onProgress: () => true,
        onEvents: (_revision, events) => told.push(...events.map(({ entry }) => entry.key)) > 0,
        onFailure: ({ code }) => void told.push(code),
      },
    )
  await cluster.advance(100)
  await put('n1', 'seen')
  await cluster.advance(100)
  const revocation = { kind: 'token', id: credentialsOf('shop').tokenId, token: null }
  await withoutHearing(() => must('n1', { op: 'auth', isFirst: false, changes: [revocation] }), 60)
  await cluster.advance(2_000)
  expect(told).toEqual(['seen', 'UNAUTHENTICATED'])
  watching.cancel()
})

it('history beyond the limit of the receiving member is compacted when that member leads', async () => {
  const endless = { ageMs: NEVER, revisions: NEVER, bytes: NEVER }
  const short = { historyRetention: { ...endless, revisions: 50 } }
  await started({ historyRetention: endless, settingsOf: (name: string) => (name === 'n3' ? short : {}) })
  await withoutHearing(async () => {}, 300)
  await cluster.settled(cluster.node('n1').transferLeadership('n3'))
  await cluster.until(() => cluster.leader === 'n3')
  await put('n3', 'k')
  await cluster.advance(3_000)
  const { revision, compactRevision } = cluster.states.get('n3')!.current.meta
  expect(revision - compactRevision).toBeLessThan(60)
})
