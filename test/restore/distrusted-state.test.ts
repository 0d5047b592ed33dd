// A distrusted state is restored only on request, after verification, and is recommended only as a last resort.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { startNode } from '../../src/index.ts'
import { recordHash, rowHash } from '../../src/kv/digest.ts'
import { initialMeta } from '../../src/kv/index.ts'
import { bootstrapConfiguration } from '../../src/server/open-directory.ts'
import { recordKey } from '../../src/storage/state-db/format/keys.ts'
import { openStateStorage, StateCorruptionError } from '../../src/storage/state-db/index.ts'
import { systemClock } from '../../src/system-clock.ts'
import { run } from '../cli/data-harness.ts'
import { silent } from '../storage/support.ts'
import { claimBlock } from '../support/real-cluster.ts'
import { changeMeta, changePointer, compactLog, withDatabase } from '../support/state-files.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-distrusted-'))
const [intact, source, restored, outdated] = ['intact', 'source', 'restored', 'outdated'].map((name) =>
  join(root, name),
)
const group = join(source, 'groups/0')
const kept = join(group, 'state-distrusted')
const remove = (path) => fs.rmSync(path, { recursive: true, force: true })
const copy = (from, to) => fs.cpSync(from, to, { recursive: true })

const FAULT = new StateCorruptionError('state/1', 'LOCK is missing').reason
const VERDICTS = ['requested by an operator', 'its digest after entry 7 differs from that of n2, n3']
const ROUNDS = 3
const KEYS = 10
const revisions = []

/** `recover` probes this address. */
const peer = `127.0.0.1:${(await claimBlock()) + 1}`
const start = (dataDir) =>
  startNode({
    dataDir,
    name: 'n1',
    cluster: { n1: peer },
    logger: silent,
    settings: { 'ballast-size': '0', 'log-segment-size': '4MiB' },
  })

beforeAll(async () => {
  for (let round = 1; round <= ROUNDS; round++) {
    if (round === 2) copy(intact, outdated)
    await using node = await start(intact)
    const client = node.client({ timeoutMs: 60_000 })
    for (let nth = 0; nth < KEYS; nth++) revisions.push((await client.put(`k${nth}`, `round ${round}`)).revision)
  }
  await compactLog(intact)
})
beforeEach(() => {
  for (const path of [source, restored]) remove(path)
  copy(intact, source)
})
afterAll(() => remove(root))

/** Opens the state as a member of a larger cluster would, and distrusts it for each of these reasons. */
async function openAsMember(...reasons) {
  const states = await openStateStorage({
    directory: group,
    initial: { configuration: bootstrapConfiguration([]), meta: initialMeta() },
    recordDigest: recordHash,
    rowDigest: rowHash,
    clock: systemClock,
    logger: silent,
    mayRepair: true,
  })
  for (const reason of reasons) await states.distrust({ kind: reason === FAULT ? 'file-fault' : 'verdict', reason })
  await states.current.close()
}

const setAside = (...reasons) => openAsMember(...reasons).then(() => openAsMember())
const lose = (name) => (remove(join(group, name)), openAsMember())
const restore = (...flags) =>
  run([
    'restore',
    source,
    '--data-dir',
    restored,
    '--name=n1',
    '--peer-advertise',
    peer,
    '--copy',
    '--accept-loss',
    ...flags,
  ])

async function expectNoOffer(reason) {
  const { exitCode, stdout, stderr } = await run(['recover', source])
  expect([exitCode, String(stdout)]).toEqual([1, ''])
  expect(stderr).toMatch(reason)
}

describe.each([
  ['is only marked', () => openAsMember(FAULT), FAULT],
  ['is set aside', () => setAside(FAULT), FAULT],
  ['was set aside by an earlier release', () => setAside(FAULT).then(() => remove(join(kept, 'reason'))), FAULT],
  ['has outlasted a second fault', () => setAside(FAULT).then(() => lose('pointer')), FAULT],
  ['has lost CURRENT', () => lose('state/1/CURRENT'), 'it is missing'],
  ['has lost CURRENT on a single node', async () => remove(join(group, 'state/1/records/0-0/CURRENT')), 'CURRENT'],
  ['has lost CURRENT and its pointer file', () => (remove(join(group, 'pointer')), lose('state/1/CURRENT')), 'pointer'],
  [
    'has lost its pointer file beside a previous state',
    () => {
      fs.renameSync(join(group, 'state/1'), join(group, 'state/2'))
      copy(join(outdated, 'groups/0/state/1'), join(group, 'state/1'))
      fs.mkdirSync(join(group, 'state/3'))
      return lose('pointer')
    },
    'pointer is missing',
  ],
  ['has lost its pointer file', () => lose('pointer'), 'pointer is missing'],
  ['has lost its pointer file on a single node', async () => remove(join(group, 'pointer')), 'pointer is missing'],
  ['has an empty pointer file', async () => fs.truncateSync(join(group, 'pointer')), 'pointer'],
  ['has an empty CURRENT', async () => fs.truncateSync(join(group, 'state/1/CURRENT')), 'CURRENT'],
])('a state that %s', (_, prepare, reason) => {
  it('is offered as a last resort, and restored only with the flag', async () => {
    await prepare()
    const offer = String((await run(['recover', source])).stdout)
    expect(offer).toContain(reason)
    expect(offer).toMatch(/quorate restore .* --accept-distrusted\n/)
    expect(await restore()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('--accept-distrusted') })
    expect(await restore('--accept-distrusted')).toMatchObject({
      exitCode: undefined,
      stderr: expect.stringContaining(reason),
    })
    await using node = await start(restored)
    expect((await node.client({ timeoutMs: 60_000 }).get('k9')).text()).toBe(`round ${ROUNDS}`)
  })
})

it.each(['vote', 'log'])('a directory without its %s can be restored', async (name) => {
  remove(join(group, name))
  const offer = String((await run(['recover', source])).stdout)
  expect([offer.includes('quorate restore'), offer.includes('log damaged')]).toEqual([true, name === 'log'])
  expect((await restore()).exitCode).toBeUndefined()
  await using node = await start(restored)
  expect((await node.client({ timeoutMs: 60_000 }).get('k9')).text()).toBe(`round ${ROUNDS}`)
})

it('recover prefers a trusted state, but reports a distrusted one with later entries', async () => {
  await setAside(FAULT)
  expect(String((await run(['recover', source, intact])).stdout)).toMatch(/restore \S+intact .*--accept-loss\n$/)
  expect(String((await run(['recover', source, outdated])).stdout)).toMatch(
    /restore \S+outdated .*--accept-loss\n\nn1 has later entries[^]*restore \S+source .*--accept-distrusted\n$/,
  )
})

it('restores a waiting member from its log alone if that is complete', async () => {
  remove(source)
  {
    await using node = await start(source)
    await node.client({ timeoutMs: 60_000 }).put('k', 'v')
  }
  await setAside(VERDICTS[0])
  expect(await restore()).toMatchObject({ exitCode: undefined, stderr: '' })
  await using node = await start(restored)
  expect((await node.client({ timeoutMs: 60_000 }).get('k')).text()).toBe('v')
})

it.each(VERDICTS)('recover never offers a state after the verdict "%s", and restore warns', async (verdict) => {
  await openAsMember(FAULT, verdict, FAULT)
  await expectNoOffer(verdict)
  await openAsMember()
  await expectNoOffer(verdict)
  await lose('pointer')
  await expectNoOffer(verdict)
  expect((await restore('--accept-distrusted')).stderr).toMatch(new RegExp(`${verdict}.*may still be wrong`))
})

it('a verdict outlasts the pointer file, and covers copies of the state', async () => {
  copy(join(group, 'state/1'), join(source, 'copy'))
  await openAsMember(VERDICTS[0])
  fs.renameSync(join(source, 'copy'), join(group, 'state/2'))
  remove(join(group, 'pointer'))
  await expectNoOffer(VERDICTS[0])
  await openAsMember()
  remove(join(kept, 'records'))
  await expectNoOffer(VERDICTS[0])
})

it('recover does not offer an unlabelled state that may be from an earlier occurrence', async () => {
  await setAside(VERDICTS[1])
  remove(join(kept, 'reason'))
  await changePointer(source, {
    distrusted: { kind: 'file-fault', reason: FAULT, state: 9, atMs: Date.now(), earlier: { atMs: 1 } },
  })
  await expectNoOffer('the reason is unknown')
})

const changeRecord = (nth, change) =>
  withDatabase(join(kept, 'records/0-0'), (db) => change(db, recordKey({ revision: revisions.at(nth), sub: 0 })))

it.each([
  ['a lost record', () => changeRecord(-5, (db, key) => db.del(key)), /missing/],
  ['damaged history', () => changeRecord(2, (db, key) => db.put(key, Buffer.alloc(20, 1))), /damaged/],
  ['a wrong key count', () => changeMeta(kept, () => ({ liveKeys: 1 })), /should have 1 keys/],
  ['an entry of another term', () => changeMeta(kept, () => ({ term: 1 })), /the log does not confirm/],
  [
    'a gap before the log',
    async () => (remove(kept), copy(join(outdated, 'groups/0/state/1'), kept)),
    /does not confirm/,
  ],
])('a state with %s is rejected', async (_, damage, message) => {
  await setAside(FAULT)
  await damage()
  await expectNoOffer(message)
  expect(await restore('--accept-distrusted')).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(message) })
  expect(fs.existsSync(restored)).toBe(false)
})
