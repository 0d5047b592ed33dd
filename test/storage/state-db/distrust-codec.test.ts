// A distrust keeps its kind on disk whatever its wording, and the files stay as release 0.8.0 reads them.
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeDistrust, encodeDistrust } from '../../../src/storage/state-db/disk/distrust-codec.ts'
import { classifyPointer } from '../../../src/storage/state-db/disk/pointer-file.ts'
import { memoryFixture } from './support.ts'

/** How release 0.8.0 recognizes a file fault. */
const RELEASED = /^the state in .* is damaged: |pointer is missing, but | failed with ENOENT$/

it.each([
  ['the state in /d/state/1 is damaged: CURRENT is missing', 'file-fault', undefined, 'none'],
  ['/d/pointer is missing, but /d/state/1 holds a state', 'file-fault', 0, 'unknown'],
  ['list /d/state/1/records failed with ENOENT', 'file-fault', 5, { atMs: 5 }],
  ['requested by an operator', 'verdict', undefined, 'none'],
  ['its digest after entry 7 differs from that of n2, n3', 'verdict', 5, { atMs: 5 }],
])('the stored reason "%s" is a %s, and is written back unchanged', (reason, kind, earlierAtMs, earlier) => {
  const stored = { state: 1, reason, atMs: 9, earlierAtMs }
  expect(decodeDistrust(stored)).toEqual({ kind, reason, state: 1, atMs: 9, earlier })
  expect(JSON.stringify(encodeDistrust(decodeDistrust(stored)))).toBe(JSON.stringify(stored))
})

it('no wording changes the kind, in this release or after a rollback', async () => {
  const phrases = ['the state in ', ' is damaged: ', 'pointer is missing, but ', ' failed with ENOENT', '\n', 'x']
  const reasons = fc.array(fc.constantFrom(...phrases), { maxLength: 4 }).map((parts) => parts.join(''))
  await fc.assert(
    fc.property(fc.constantFrom('file-fault', 'verdict'), reasons, (kind, reason) => {
      const stored = encodeDistrust({ kind, reason, state: 1, atMs: 9, earlier: 'none' })
      expect([decodeDistrust(stored).kind, RELEASED.test(stored.reason)]).toEqual([kind, kind === 'file-fault'])
    }),
    { numRuns: 500 },
  )
})

it('a lost pointer file is stored as an earlier occurrence at time 0', async () => {
  const fixture = await memoryFixture()
  const { fileSystem } = fixture
  await (await fixture.open()).current.close()
  await fileSystem.rename('/0/pointer', '/0/vote')
  await (await fixture.open({ mayRepair: true })).current.close()
  const bytes = Buffer.alloc(2_000)
  await (await fileSystem.open('/0/pointer', { mode: 'read' })).read(bytes, 0)
  expect(JSON.parse(String(bytes).split('\n')[0]).distrusted).toEqual({
    state: 1,
    reason: expect.stringMatching(/^\/0\/pointer is missing, but /),
    atMs: expect.any(Number),
    earlierAtMs: 0,
  })
})

it.each([
  [{}, 'trusted'],
  [{ distrusted: { state: 1 } }, 'trusted'],
  [{ distrusted: { state: 2 } }, 'distrusted'],
  [{ distrusted: { state: 2 }, isWaiting: true }, 'distrusted'],
  [{ distrusted: { state: 1 }, isWaiting: true }, 'waiting'],
])('a pointer to state 2 with %j is %s', (fields, kind) => {
  expect(classifyPointer({ state: 2, ...fields }).kind).toBe(kind)
})
