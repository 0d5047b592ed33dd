// Prints the summary of .ci/run: the time of each group, the twenty slowest files, the skips, the failures, and
// `N passed, N failed` as the last line. A test that ran in two groups counts once. Exits with an error if any group or
// test failed, or if nothing ran.
//
// Usage: node scripts/ci/count-tests.mjs RESULTS_FILE GROUPS_FILE
// Each line of GROUPS_FILE has an exit code; the elapsed, user and system time in seconds; and a name.
import { readFileSync } from 'node:fs'
import process from 'node:process'

const [results, groups] = process.argv.slice(2).map((file) => readFileSync(file, 'utf8').split('\n').filter(Boolean))
const lines = results.map(JSON.parse)

const failedGroups = []
for (const group of groups) {
  const [status, elapsed, user, system, ...words] = group.split(' ')
  const cpu = String(Number(user) + Number(system))
  process.stdout.write(`${elapsed.padStart(7)} s  ${cpu.padStart(5)} s of CPU time  ${words.join(' ')}\n`)
  if (status !== '0') failedGroups.push(words.join(' '))
}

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

for (const line of new Set(lines.flatMap(({ file, skips = [] }) => skips.map((skip) => `SKIPPED ${file}: ${skip}\n`))))
  process.stdout.write(line)

for (const { file: name, failed: tests, reasons = [] } of lines)
  if (tests.length > 0) process.stdout.write(`FAILED ${name}: ${tests.join('; ')}\n${indented(reasons)}`)

for (const name of failedGroups) process.stdout.write(`FAILED group: ${name}\n`)

// Some parts consist only of scripts, so their groups count instead.
const passes = lines.length > 0 ? passed.size : groups.length - failedGroups.length
const failures = failed.size || (passes === 0 || failedGroups.length > 0 ? 1 : 0)
process.stdout.write(`${passes} passed, ${failures} failed\n`)
process.exitCode = failures === 0 ? 0 : 1

function indented(reasons) {
  return reasons.map((reason) => `  ${reason.replaceAll('\n', '\n  ')}\n`).join('')
}
