// Tests what `quorate restore` restores and reports for scheduled backups that are late, incomplete, or written with
// wrong clocks.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { compressed } from '../../src/backup/format/compression.ts'
import { preambleOf } from '../../src/backup/format/preamble.ts'
import { Archive } from '../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { contentOf, temporaryDirectory, TestSource } from '../backup/schedule/test-source.ts'
import { run } from './data-harness.ts'

const MINUTE_MS = 60_000
const START_MS = Date.now() - 1_000 * MINUTE_MS
const msAt = (minute) => START_MS + minute * MINUTE_MS
const timeAt = (minute) => new Date(msAt(minute)).toISOString()
const at = (minute) => ['--at', timeAt(minute)]

/** An archive that the test fills object by object. Each write sets the key `a`, and takes a minute of cluster time. */
async function backups({ isStamped = true } = {}) {
  const source = await TestSource.open()
  const directory = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(directory), undefined)
  source.clusterTimeMs = () => source.log.length * MINUTE_MS
  let archived = 0
  const preamble = (state, minute) => {
    const { term, index, revision, clusterVersion, digest, keys, members } = state
    const { clusterId, life } = source.identity()
    const fields = { term, index, revision, clusterVersion, digest, keys, members, clusterId, life }
    return preambleOf({ ...fields, takenAtMs: msAt(minute) })
  }
  return {
    source,
    archive,
    directory,
    /** Writes each minute as the value, at that time by the leader's clock. */
    async write(...minutes) {
      for (const minute of minutes) await this.change(minute, { a: `${minute}` })
    },
    async change(minute, changes) {
      if (isStamped) source.wallMs = () => msAt(minute)
      await source.write(changes)
    },
    async base(minute) {
      const copy = await source.copyState(1_000)
      const fields = { ...preamble(copy, minute), clusterTimeMs: copy.clusterTimeMs }
      const base = await archive.writeBase(fields, compressed('state', copy.chunks()))
      await copy.close()
      archived ||= copy.index
      return base
    },
    /** Archives the next `count` entries, or all. */
    async segment(minute, count = Infinity, into = archive) {
      const { entries, state, clusterTimeMs } = await source.copyLog(archived)
      const part = entries.slice(0, count)
      const log = { after: archived, clusterTimeMs }
      archived = part.at(-1).index
      const digest = archived === state.index ? state.digest : ''
      return await into.writeLog({ ...preamble({ ...state, index: archived, digest }, minute), log }, part)
    },
    async restore(...args) {
      const dataDir = join(temporaryDirectory(), 'n1')
      const target = ['--data-dir', dataDir, '--name', 'n1', '--copy', '--json']
      const { exitCode = 0, stdout, stderr } = await run(['restore', directory, ...target, ...args])
      if (exitCode !== 0) return { exitCode, error: stdout.toString() + stderr, hasDirectory: existsSync(dataDir) }
      const { warnings, reached } = JSON.parse(stdout)
      for (const warning of warnings) expect(stderr).toContain(JSON.stringify({ warning }))
      return { value: (await contentOf(dataDir)).a, warnings, reached }
    },
  }
}

const exactly = (value) => ({ value: `${value}`, warnings: [] })
const warned = (value, text) => ({ value: `${value}`, warnings: [expect.stringContaining(text)] })
const failed = (text) => ({ exitCode: 1, error: expect.stringContaining(text), hasDirectory: false })

/** Starts with a base backup of the write at minute 0. */
async function started(options) {
  const made = await backups(options)
  await made.write(0)
  await made.base(0.5)
  return made
}

it('restores a time inside a backlog, however late its segments were written', async () => {
  const made = await started()
  await made.write(1, 2, 3, 3, 4, 5)
  for (let part = 0; part < 3; part++) await made.segment(500, 2)
  expect(await made.restore(...at(4.5))).toEqual({ ...exactly(4), reached: { revision: 7, atMs: msAt(4) } })
  // Both changes of that millisecond are included, and neither of them a millisecond earlier.
  expect((await made.restore(...at(3))).reached.revision).toBe(6)
  expect(await made.restore('--at', new Date(msAt(3) - 1).toISOString())).toMatchObject(exactly(2))
})

it('does not use a base backup that is dated before its own changes', async () => {
  const made = await started()
  await made.write(5, 10)
  await made.segment(1)
  await made.base(1)
  expect(await made.restore(...at(7))).toMatchObject({ value: '5' })
  expect(await made.restore(...at(0.2))).toEqual(failed(`the oldest is from ${timeAt(0.5)}`))
})

it('fails at a gap before the target, unless the loss is accepted', async () => {
  const made = await started()
  await made.write(1, 2)
  await made.segment(2)
  await made.write(3, 4)
  const lost = await made.segment(4)
  await made.write(5)
  await made.segment(5)
  await made.archive.backend.remove(lost.name)
  const gap = `ends at ${timeAt(2)}, revision 4, because entries 4 to 5 are missing`
  for (const args of [[], at(2.5), at(6), ['--revision', '5']]) {
    expect(await made.restore(...args)).toEqual(failed(gap))
    expect(await made.restore(...args, '--accept-loss')).toMatchObject(warned(2, gap))
  }
  for (const args of [at(1.5), ['--revision', '3']]) expect(await made.restore(...args)).toMatchObject(exactly(1))
  expect(await made.restore('--revision', '4')).toMatchObject(exactly(2))
})

it('fails if it falls back to a base backup whose log does not reach the damaged one', async () => {
  for (const part of ['0000', 'done']) {
    const made = await started()
    await made.write(1)
    const { name } = await made.base(1)
    await made.archive.backend.remove(`${name}/${part}`)
    await made.archive.backend.put(`${name}/${part}`, Buffer.from('nonsense'))
    expect(await made.restore()).toEqual(failed('entry 2 is missing'))
  }
})

it('does not fail at a gap in which no key changed', async () => {
  const made = await started()
  await made.change(1, { absent: undefined })
  await made.base(2)
  expect(await made.restore(...at(1.5))).toMatchObject({ value: '0' })
})

it('uses the segment of a second writer in place of a damaged one', async () => {
  const made = await started()
  await made.write(1, 2)
  const { name } = await made.segment(2)
  await made.archive.backend.put(name.replace(/[0-9a-f]+$/, '0'), Buffer.from('nonsense'))
  expect(await made.restore()).toMatchObject(exactly(2))
})

it('warns if the log ends before the time, and fails if it ends before the revision', async () => {
  const made = await started()
  await made.write(1, 2, 3)
  // This segment records revision 5, which it does not contain.
  await made.segment(9, 2)
  expect(await made.restore(...at(5))).toMatchObject(warned(2, `ends at ${timeAt(2)}, which is not after --at`))
  const beyond = 'which is before --revision'
  for (const args of [
    ['--revision', '5'],
    ['--revision', '6'],
    ['--at', 'r6'],
  ]) {
    expect(await made.restore(...args)).toEqual({ ...failed(beyond), exitCode: 2 })
    expect(await made.restore(...args, '--accept-loss')).toMatchObject(warned(2, beyond))
  }
  for (const args of [[], ['--revision', '4']]) expect(await made.restore(...args)).toMatchObject(exactly(2))
})

it('needs no key for the segments after the target', async () => {
  const made = await started()
  await made.write(1, 2, 3)
  await made.segment(3, 2)
  await made.segment(3, 1, new Archive(new DirectoryBackend(made.directory), Buffer.from('a key of at least 16 bytes')))
  expect(await made.restore(...at(1.5))).toMatchObject(exactly(1))
  expect(await made.restore(...at(2.5))).toMatchObject({ exitCode: 1 })
})

it('names the revisions of a time that the cluster passed twice', async () => {
  const made = await started()
  await made.write(10, 12, 11, 11.2, 13, 14)
  for (let part = 0; part < 3; part++) await made.segment(15, 2)
  expect(await made.restore(...at(11.5))).toEqual(
    failed('--revision 3 for the first time, or --revision 6 for the last'),
  )
  expect(await made.restore(...at(10.5))).toMatchObject(exactly(10))
  expect(await made.restore(...at(13.5))).toMatchObject(exactly(13))
})

it('ignores wrong times on entries that change no key', async () => {
  const made = await started()
  await made.change(900, { absent: undefined })
  await made.write(1, 3)
  await made.change(1, { absent: undefined })
  await made.write(4)
  await made.segment(4)
  expect(await made.restore(...at(2))).toMatchObject(exactly(1))
})

it('warns about a clock that was set back before the base backup', async () => {
  const made = await started()
  await made.write(5, 4)
  await made.segment(4)
  await made.base(4.1)
  await made.write(6)
  await made.segment(6)
  expect(await made.restore(...at(4.5))).toMatchObject(warned(4, `it went back from ${timeAt(5)}`))
  expect(await made.restore(...at(5.5))).toMatchObject(exactly(4))
})

it('warns about a clock that was set back between two base backups', async () => {
  const made = await started()
  await made.write(1, 2, 3, 4)
  await made.segment(4)
  // Cluster time has advanced by four minutes, but the wall clock by only two.
  await made.base(2.5)
  expect(await made.restore(...at(1.5))).toMatchObject(warned(1, 'by 2 min or more'))
  expect(await made.restore()).toMatchObject(exactly(4))
})

it('estimates the times of entries without stamps, also in a backlog', async () => {
  const made = await started({ isStamped: false })
  await made.write(1, 2, 3, 4, 5)
  for (let part = 0; part < 3; part++) await made.segment(6, 2)
  expect(await made.restore(...at(4.5))).toMatchObject(warned(4, 'their times were estimated'))
})

it('rejects a time in the future, which indicates a wrong clock', async () => {
  const made = await started()
  expect(await made.restore(...at(1_100))).toMatchObject({
    exitCode: 2,
    error: expect.stringContaining('in the future'),
  })
})

it('reads --at as get --at does', async () => {
  vi.stubEnv('TZ', 'Asia/Tokyo')
  onTestFinished(() => vi.unstubAllEnvs())
  const made = await started()
  await made.write(1, 500, 900)
  await made.segment(900)
  expect(await made.restore('--at', timeAt(2 + 9 * 60).replace('Z', ''))).toMatchObject(exactly(1))
  expect(await made.restore('--at', '5 hours ago')).toMatchObject(exactly(500))
  expect(await made.restore('--at', 'r3')).toMatchObject(exactly(1))
  for (const args of [
    ['--at', 'soon'],
    [...at(2), '--revision', '3'],
  ])
    expect(await made.restore(...args)).toMatchObject({ exitCode: 2, hasDirectory: false })
})

const token = (digit, account) => {
  const spec = { account, hash: digit.repeat(64), note: '', createdAtMs: 0, ttlMs: 0 }
  return { kind: 'token', id: digit.repeat(16), token: spec }
}
const role = (...prefixes) => {
  const grants = prefixes.map((prefix) => ({ prefix, allow: ['read'] }))
  return { kind: 'role', name: 'reader', role: { grants, cluster: [] } }
}
const account = (name, ...roles) => ({ kind: 'account', name, account: { roles } })

describe('access that was withdrawn after the target', () => {
  const REVOCATION = { ...token('2', 'shop'), token: null }

  /** The change follows revision 4. It is shown by the log, by the log after a gap, or only by a base backup. */
  async function changedLater(change, evidence) {
    const made = await backups()
    await made.source.changeAuth([
      role('a/'),
      account('admin', 'admin'),
      account('shop', 'reader'),
      token('1', 'admin'),
      token('2', 'shop'),
    ])
    await made.write(0)
    await made.base(0.5)
    await made.write(1, 2)
    await made.segment(2)
    await made.write(3)
    const lost = await made.segment(3)
    if (evidence === 'gap') await made.archive.backend.remove(lost.name)
    await made.source.changeAuth([change])
    await made[evidence === 'base' ? 'base' : 'segment'](4)
    return made
  }

  it.each([
    ['the token 2222222222222222 was revoked', 'log', REVOCATION],
    ['the token 2222222222222222 was revoked', 'gap', REVOCATION],
    ['the token 2222222222222222 was revoked', 'base', REVOCATION],
    ['accounts were enforced', 'log', { kind: 'mode', mode: 'enforce' }],
    ['accounts were enforced', 'base', { kind: 'mode', mode: 'enforce' }],
    ['the account shop was removed', 'log', { kind: 'account', name: 'shop', account: null }],
    ['the account shop was changed', 'base', account('shop')],
    ['the role reader was changed', 'log', role('b/')],
  ])('needs a choice if %s (%s)', async (text, evidence, change) => {
    const made = await changedLater(change, evidence)
    const target = evidence === 'gap' ? ['--accept-loss'] : ['--revision', '4']
    expect(await made.restore(...target)).toEqual({ ...failed(text), exitCode: 2 })
  })

  it('accepts either choice, and needs none for the latest state', async () => {
    const made = await changedLater(REVOCATION, 'log')
    const tokenFile = join(temporaryDirectory(), 'token')
    writeFileSync(tokenFile, 'a1'.repeat(32), { mode: 0o600 })
    for (const choice of [['--accept-old-access'], ['--admin-token-file', tokenFile]])
      expect(await made.restore('--revision', '4', ...choice)).toMatchObject(exactly(2))
    expect(await made.restore()).toMatchObject(exactly(3))
  })

  it.each([
    ['log', token('3', 'shop')],
    ['base', role('a/', 'b/')],
  ])('needs no choice if access was only added (%s)', async (evidence, change) => {
    expect(await (await changedLater(change, evidence)).restore('--revision', '4')).toMatchObject(exactly(2))
  })

  it('needs a choice if later backups have another key', async () => {
    const made = await changedLater(token('3', 'shop'), 'log')
    await made.write(5)
    await made.segment(
      5,
      1,
      new Archive(new DirectoryBackend(made.directory), Buffer.from('a key of at least 16 bytes')),
    )
    expect(await made.restore('--revision', '4')).toEqual({ ...failed('cannot be checked'), exitCode: 2 })
  })
})

it('shows both ways to open a restored cluster on a network address', async () => {
  const { directory } = await started()
  const outputOf = async (peer) => {
    const target = ['--data-dir', temporaryDirectory(), '--name', 'n1', '--peer-advertise', peer]
    return String((await run(['restore', directory, '--copy', ...target])).stdout)
  }
  expect(await outputOf('10.0.0.1:7701')).toMatch(/--admin-token-file.*QUORATE_OPEN_ACCESS=yes/)
  expect(await outputOf('[::1]:7701')).toMatch(/--join \S+\n$/)
})
