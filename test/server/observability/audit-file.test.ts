// Tests the audit log file, which must never block the node.
import { execFile, execFileSync } from 'node:child_process'
import {
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { AuditFile } from '../../../src/server/observability/audit-file.ts'

let folder: string
let path: string
let errors: string[]
const nothing = (): void => {}
const logger = { debug: nothing, info: nothing, warn: nothing, error: (_: object, text: string) => errors.push(text) }

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-audit-'))
  path = join(folder, 'audit')
  errors = []
})
afterEach(() => rmSync(folder, { recursive: true }))

const linesOf = (file: string): number[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((line) => (line === '' ? [] : [(JSON.parse(line) as { index: number }).index]))

describe('the audit log', () => {
  it('is rotated when the file is full', async () => {
    const file = new AuditFile(path, logger, 50)
    file.write({ index: 1, op: 'put' })
    await expect.poll(() => linesOf(`${path}.1`)).toEqual([1])
    file.write({ index: 2 })
    await file.close()
    expect(linesOf(path)).toEqual([2])
    // Both files are readable only by their owner.
    expect([path, `${path}.1`].map((name) => statSync(name).mode & 0o777)).toEqual([0o600, 0o600])
  })

  it.each([
    ['renamed', () => renameSync(path, `${path}.old`)],
    ['deleted', () => rmSync(path)],
    ['replaced', () => (rmSync(path), writeFileSync(path, ''))],
  ])('continues at its path after the file was %s', async (_, rotate) => {
    const file = new AuditFile(path, logger)
    file.write({ index: 1 })
    await expect.poll(() => linesOf(path)).toEqual([1])
    rotate()
    file.write({ index: 2 })
    await file.close()
    expect(linesOf(path)).toEqual([2])
  })

  it('buffers its lines while the new file cannot be opened', async () => {
    const file = new AuditFile(path, logger)
    rmSync(path)
    mkdirSync(path)
    file.write({ index: 1 })
    await expect.poll(() => errors).toEqual([expect.stringMatching(/^the audit trail cannot be written/)])
    rmdirSync(path)
    await expect.poll(() => existsSync(path) && linesOf(path)).toEqual([1])
    await file.close()
  })

  it("never rotates a device, such as a container's stdout", async () => {
    const device = join(folder, 'device')
    symlinkSync('/dev/null', device)
    const files = [new AuditFile(device, logger, 50), new AuditFile(path, logger, 50)]
    for (const file of files) file.write({ index: 1, op: 'put' })
    await expect.poll(() => existsSync(`${path}.1`)).toBe(true)
    for (const file of files) await file.close()
    expect(existsSync(`${device}.1`)).toBe(false)
    expect(statSync(device).isCharacterDevice()).toBe(true)
  })

  it.each(['file.close()', 'process.exit()'])(
    'on a full disk does not prevent the process from exiting through %s',
    async (end) => {
      const program = `
      import { AuditFile } from ${JSON.stringify(new URL('../../../src/server/observability/audit-file.ts', import.meta.url).href)}
      const file = new AuditFile('/dev/full', { error: () => setImmediate(() => ${end}) })
      file.write({ index: 1 })`
      const flags = ['--import', 'tsx', '--input-type=module', '--eval', program]
      await expect(
        promisify(execFile)(process.execPath, flags, { timeout: 20_000, killSignal: 'SIGKILL' }),
      ).resolves.toBeDefined()
    },
  )

  it('resumes after the disk was full and reports the number of dropped lines', async () => {
    // A stalled FIFO reader stands in for a full disk, because the test can resume it.
    execFileSync('mkfifo', [path])
    const reader = new Socket({ fd: openSync(path, constants.O_RDONLY | constants.O_NONBLOCK) })
    onTestFinished(() => void reader.destroy())
    const file = new AuditFile(path, logger)
    const key = 'x'.repeat(1_000_000)
    for (let index = 0; index < 30; index++) file.write({ index, key })
    let text = ''
    reader.on('data', (part: Buffer) => (text += part.toString()))
    await expect.poll(() => text.endsWith('\n') && text.includes('"op":"gap"')).toBe(true)
    file.write({ index: 30 })
    await file.close()
    await expect.poll(() => text).toMatch(/"index":30}\n$/)
    const lines = text.trimEnd().split('\n')
    const records = lines.map((line) => JSON.parse(line) as { readonly index?: number; readonly lines?: number })
    const gap = records.findIndex(({ lines: count }) => count !== undefined)
    expect(records.slice(0, gap).map(({ index }) => index)).toEqual(Array.from({ length: gap }, (_, at) => at))
    expect(records[gap]!.lines).toBe(30 - gap)
    expect(records[gap + 1]!.index).toBe(30)
  })

  it('starts a new line after a partial line from the previous process', async () => {
    writeFileSync(path, '{"index":1}\n{"ind')
    const file = new AuditFile(path, logger)
    file.write({ index: 2 })
    await file.close()
    const lines = readFileSync(path, 'utf8').split('\n')
    expect(lines).toEqual(['{"index":1}', '{"ind', expect.stringMatching(/^{"time".*"index":2}$/), ''])
  })

  it('keeps growing and logs an error if it cannot be rotated', async () => {
    mkdirSync(`${path}.1`)
    const file = new AuditFile(path, logger, 50)
    file.write({ index: 1, op: 'put' })
    await expect.poll(() => errors).toHaveLength(1)
    expect(errors[0]).toMatch(/^the audit trail cannot be rotated and keeps growing \(EISDIR/)
    rmdirSync(`${path}.1`)
    file.write({ index: 2, op: 'put' })
    await expect.poll(() => linesOf(`${path}.1`)).toEqual([1, 2])
    await file.close()
  })
})
