// Prints the summary of .ci/run: the twenty slowest files, the failures, and `N passed, N failed` as the last line. A
// test that ran in both parts counts once. Exits with an error if any test failed or none ran.
//
// Usage: node scripts/ci/count-tests.mjs RESULTS_FILE EXIT_CODE...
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
      // Several tests in a file can have the same name.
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
