// Measures the CPU time, peak memory and disk writes of nodes and commands. Unlike elapsed time, these change little on
// a busy machine. Needs Linux.
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { BIN } from '../../../support/real-cluster.ts'

const FILES = ['stat', 'status', 'io']
const TICKS_PER_SECOND = 100
const NO_COST = { cpuS: 0, peakMiB: 0, writtenMiB: 0 }

/** The time and the writes include those of child processes that have exited. */
function parseCost([stat, status, io]) {
  const ticks = stat.split(') ').at(-1).split(' ').slice(11, 15)
  return {
    cpuS: ticks.reduce((sum, count) => sum + Number(count), 0) / TICKS_PER_SECOND,
    peakMiB: /^VmHWM:\s+(\d+)/m.exec(status)[1] / 1_024,
    writtenMiB: /^write_bytes: (\d+)/m.exec(io)[1] / 2 ** 20,
  }
}

const costOf = (pid) => parseCost(FILES.map((name) => fs.readFileSync(`/proc/${pid}/${name}`, 'utf8')))

/** Returns a function that reports a node's cost since this call, or since its start if that is later. */
export function meterNodes(nodes) {
  const before = new Map(nodes.filter(({ isRunning }) => isRunning).map(({ pid }) => [pid, costOf(pid)]))
  // This resets the peak.
  for (const pid of before.keys()) fs.writeFileSync(`/proc/${String(pid)}/clear_refs`, '5')
  return ({ pid }) => {
    const [now, { cpuS, writtenMiB }] = [costOf(pid), before.get(pid) ?? NO_COST]
    return { ...now, cpuS: now.cpuS - cpuS, writtenMiB: now.writtenMiB - writtenMiB }
  }
}

const REPORT_AT_EXIT = `
  const fs = require('node:fs')
  const read = (pid) => ${JSON.stringify(FILES)}.map((name) => fs.readFileSync('/proc/' + pid + '/' + name, 'utf8'))
  if (require('node:worker_threads').isMainThread)
    process.on('exit', () => fs.appendFileSync(__dirname + '/costs', JSON.stringify([process.pid, process.ppid].map(read)) + '\\n'))`

/** Runs a command in `directory`, and rejects if it fails. A child's peak memory adds to the command's until then. */
export async function meterCommand(directory, args) {
  const [hook, report] = [join(directory, 'hook.cjs'), join(directory, 'costs')]
  fs.writeFileSync(hook, REPORT_AT_EXIT)
  fs.writeFileSync(report, '')
  const env = { ...process.env, TMPDIR: directory, NODE_OPTIONS: `--require ${hook}` }
  const { stdout } = await promisify(execFile)(process.execPath, [BIN, ...args, '--json'], { cwd: directory, env })
  const costs = fs
    .readFileSync(report, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line).map(parseCost))
  const [total] = costs.pop()
  const peakMiB = Math.max(total.peakMiB, ...costs.map(([child, parent]) => child.peakMiB + parent.peakMiB))
  return { ...total, peakMiB, result: JSON.parse(stdout) }
}

export const TABLE_HEAD = [
  '| Job | Process | CPU time (s) | Peak memory (MiB) | Written (MiB) | Elapsed (s) |',
  '|---|---|--:|--:|--:|--:|',
]

export function tableRow(job, process, { cpuS, peakMiB, writtenMiB }, elapsedS) {
  const numbers = [cpuS, peakMiB, writtenMiB, elapsedS].map((number) => Math.round(number).toLocaleString('en-US'))
  return `| ${[job, process, ...numbers].join(' | ')} |`
}
