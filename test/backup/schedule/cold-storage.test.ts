// Backups in a bucket whose lifecycle rule moves objects to an archival storage class.
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { openArchive } from '../../../src/backup/schedule/open-archive.ts'
import { planRestore } from '../../../src/restore/restore-plan.ts'
import { run } from '../../cli/data-harness.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'
import { DAY_MS, MINUTE_MS, SchedulerHarness } from './scheduler-harness.ts'
import { temporaryDirectory, TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'
const BUCKET = 's3://backups'

let mock
let source
let bases
const open = () => openArchive({ to: BUCKET, region: REGION, endpoint: mock.endpoint })

beforeEach(async () => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', KEYS.accessKeyId)
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', KEYS.secretAccessKey)
  vi.stubEnv('AWS_SESSION_TOKEN', KEYS.sessionToken)
  mock = Object.assign(await MockS3.start(), { page: 1_000 })
  source = await TestSource.open()
  await source.write({ day: '0' })
  const harness = new SchedulerHarness(source, await open())
  await harness.settled()
  for (const day of ['1', '2']) {
    await source.write({ day })
    await harness.pass(MINUTE_MS)
    await harness.pass(DAY_MS)
  }
  await harness.scheduler.close()
  bases = await (await open()).bases(CLUSTER)
  expect(bases).toHaveLength(3)
})
afterEach(() => void vi.unstubAllEnvs())

function deny(isDenied, code = 'InvalidObjectState') {
  mock.unreadable.clear()
  for (const name of mock.objects.keys()) if (isDenied(name)) mock.unreadable.set(name, code)
}
const isOld = (name) => !name.startsWith(bases[2].name)
const quorate = (...args) => run([...args, BUCKET, '--backup-endpoint', mock.endpoint, '--backup-region', REGION])
const restore = (...args) =>
  quorate('restore', '--data-dir', join(temporaryDirectory(), 'r'), '--name', 'r', '--copy', ...args)

it('a restore fails exactly if the base backup that it needs is archived, and names it', async () => {
  const archive = await open()
  for (let subset = 0; subset < 8; subset++) {
    const cold = bases.filter((_, at) => subset & (1 << at))
    deny((name) => cold.some((base) => name.startsWith(base.name)))
    const targets = [
      ...bases.map((base) => [base, { atMs: base.preamble.takenAtMs }]),
      [bases[2], {}],
      [bases[2], { revision: source.revision }],
    ]
    for (const [base, target] of targets) {
      const plan = planRestore(archive, CLUSTER, target, expect.unreachable)
      if (cold.includes(base)) await expect(plan).rejects.toThrow(new RegExp(`${base.name}/done.*archival storage`))
      else expect((await plan).base.name).toBe(base.name)
    }
  }
})

it('a new writer continues the backups, and deletes nothing early', async () => {
  deny(isOld)
  const harness = new SchedulerHarness(source, await open(), {}, 2 * DAY_MS + 5 * MINUTE_MS)
  await harness.pass(DAY_MS)
  await source.write({ day: '3' })
  await harness.pass(MINUTE_MS)
  expect(harness.warnings).toEqual([])
  expect([...mock.objects.keys()]).toEqual(expect.arrayContaining([...mock.unreadable.keys()]))
  expect(JSON.parse((await quorate('backup', 'list', '--json')).stdout).clusters[0].end.revision).toBe(source.revision)
  const { stdout, stderr } = await restore()
  expect([String(stdout), stderr]).toEqual([expect.stringContaining('restored 1 key'), ''])
})

it.each([
  ['older objects', isOld, false],
  ['older chunks', (name) => isOld(name) && !name.endsWith('/done'), false],
  ['all objects', () => true, true],
])('verify fails if %s are archived, and does not call them damaged', async (_, isCold, isLost) => {
  deny(isCold)
  const { exitCode, stdout, stderr } = await quorate('backup', 'verify')
  expect(exitCode).toBe(1)
  expect(String(stdout)).toMatch(new RegExp(`${bases[0].name}.*InvalidObjectState`))
  expect(stdout + stderr).not.toMatch(/delete|damaged|credentials/)
  expect(stdout.includes('the newest state cannot be restored')).toBe(isLost)
})

it('the archived backups of an earlier cluster do not hide those of the current one', async () => {
  for (const [name, content] of new Map(mock.objects)) mock.objects.set(name.replace('aa-a1', 'bb-b1'), content)
  deny((name) => name.includes('bb-b1') || isOld(name))
  expect(String((await quorate('backup', 'list')).stdout)).toContain(`${CLUSTER}: can be restored`)
  expect((await restore()).stderr).toContain('choose one with --cluster')
  const at = new Date(bases[2].preamble.takenAtMs + MINUTE_MS).toISOString()
  expect(String((await restore('--cluster', CLUSTER, '--at', at)).stdout)).toContain('restored 1 key')
})

it('any other error of an older manifest still fails a restore', async () => {
  deny(isOld, 'AccessDenied')
  expect(await restore()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('AccessDenied') })
})
