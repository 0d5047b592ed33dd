// Tests logging over time: an audit file from a previous run, and repeated bursts of slow requests.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { AuditFile } from '../../../src/server/observability/audit-file.ts'
import { RequestReporter } from '../../../src/server/observability/slow-requests.ts'

const indexesIn = (name: string) => [...readFileSync(name, 'utf8').matchAll(/"index":(\d)/g)].map(([, index]) => index)

it("existing content counts towards the audit file's size limit", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-audit-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'audit')
  for (let index = 1; index <= 4; index++) {
    // Three lines do not fit.
    const file = new AuditFile(path, pino({ level: 'silent' }), 110)
    file.write({ index })
    await file.close()
  }
  expect([indexesIn(`${path}.1`), indexesIn(path)]).toEqual([['1', '2', '3'], ['4']])
})

it('each second with too many slow requests gets its own summary', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const counts: unknown[] = []
  const note = (line: string) => void counts.push(...[JSON.parse(line).count].filter(Boolean))
  const reports = new RequestReporter(200, pino({}, { write: note }))
  const stages = [{ name: 'log', untilMs: 800 }] as const
  for (const others of [3, 5, 2]) {
    for (let entry = 0; entry < 10 + others; entry++)
      reports.reportEntry({ index: entry, members: ['n2'], startedAtMs: 0, endedAtMs: 801, stages })
    vi.advanceTimersByTime(1_000)
  }
  expect(counts).toEqual([3, 5, 2])
})
