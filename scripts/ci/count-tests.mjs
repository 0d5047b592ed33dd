// The end of .ci/run: prints the twenty slowest test files, what failed and why, and, as the last line, `N passed, N failed`. Of a test
// that ran in both parts, each with some of its cases, it counts one. The exit code is that of the tests; a run without tests is a failure.
//   node scripts/ci/count-tests.mjs FILE STATUS...    what test-results.ts wrote, and the exit codes of the runs
import { readFileSync } from 'node:fs'
import process from 'node:process'

const [file, ...statuses] = process.argv.slice(2)
const lines = readFileSync(file, 'utf8').split('\n').filter(Boolean).map(JSON.parse)

const tookMs = new Map()
const passed = new Set()
const failed = new Set()
for (const { file: name, ms = 0, ...tests } of lines) {
  tookMs.set(name, (tookMs.get(name) ?? 0) + ms)
  for (const [into, names] of [
    [passed, tests.passed ?? []],
    [failed, tests.failed],
  ]) {
    const seen = new Map()
    for (const test of names) {
      // Several tests of a file may have one name.
      seen.set(test, (seen.get(test) ?? 0) + 1)
      into.add(`${name}\n${test}\n${seen.get(test)}`)
    }
  }
}
for (const test of failed) passed.delete(test)

const slowest = [...tookMs].sort(([, a], [, b]) => b - a).slice(0, 20)
for (const [name, ms] of slowest) process.stdout.write(`${(ms / 1_000).toFixed(1).padStart(7)} s  ${name}\n`)

for (const { file: name, failed: tests, reasons = [] } of lines)
  if (tests.length > 0) process.stdout.write(`FAILED ${name}: ${tests.join('; ')}\n${indented(reasons)}`)

let failures = failed.size
if (failures === 0 && (passed.size === 0 || statuses.some((status) => status !== '0'))) {
  process.stderr.write(`A step before or after the tests failed (exit codes ${statuses.join(', ')}); see above.\n`)
  failures = 1
}
process.stdout.write(`${passed.size} passed, ${failures} failed\n`)
process.exitCode = failures === 0 ? 0 : 1

function indented(reasons) {
  return reasons.map((reason) => `  ${reason.replaceAll('\n', '\n  ')}\n`).join('')
}
