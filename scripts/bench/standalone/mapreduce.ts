// Counts the words in a generated text in four ways: with a plain loop, with sort and uniq, with `quorate mapreduce`,
// and again while its workers and master are killed. Both MapReduce results must equal that of the plain loop. With
// --outputs workers, each worker keeps its map outputs in its own directory, which is deleted when it is killed.
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, readSync, rmSync, writeSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Client } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { BIN, RealCluster } from '../../../test/support/real-cluster.ts'
import { parseCommandLine } from '../../command-line.ts'

const HELP = `npx tsx scripts/bench/standalone/mapreduce.ts [--megabytes 1000] [--workers 3] [--kill-every 4] [--seed 1] [--outputs shared|workers]

Runs a word count twice: without faults, and while a process is killed or suspended every --kill-every seconds.
Exits with 1 if a result differs from that of a plain loop.
--outputs selects whether map outputs are written to the shared directory, or stay on the workers and are fetched over HTTP.
On a busy machine, set --kill-every higher than the time that a 16 MB task takes.
`
const values = parseCommandLine(HELP, {
  options: {
    megabytes: { type: 'string', default: '1000' },
    workers: { type: 'string', default: '3' },
    'kill-every': { type: 'string', default: '4' },
    seed: { type: 'string', default: '1' },
    outputs: { type: 'string', default: 'shared' },
    help: { type: 'boolean', default: false },
  },
})

const MODULE = `
export function* map(name, text) {
  for (const word of text.split(/\\s+/)) if (word !== '') yield [word, 1]
}
export function reduce(word, counts) {
  let sum = 0
  for (const count of counts) sum += count
  return sum
}
export const combine = reduce
`
const CHUNK = 16 * 1_048_576
const SUSPENDED_MS = 7_000
const prng = new Prng(values.seed)
const folder = await mkdtemp(join(tmpdir(), 'quorate-trial-'))
const text = join(folder, 'text.txt')

const word = (): string => `w${Math.floor(Math.exp((prng.uint32() / 2 ** 32) * 12)).toString(36)}`

/** Generates lines of ten words with a natural-language frequency distribution, drawn from 100,000 distinct lines. */
function generate(bytes: number): void {
  const lines = Array.from({ length: 100_000 }, () => `${Array.from({ length: 10 }, word).join(' ')}\n`)
  const file = openSync(text, 'w')
  for (let left = bytes; left > 0;) {
    const part = Array.from({ length: 20_000 }, () => lines[prng.below(lines.length)]).join('')
    left -= writeSync(file, part)
  }
  closeSync(file)
}

/** Returns sorted lines, each with a word, a tab and its count. */
function countPlainly(): string {
  const counts = new Map<string, number>()
  const file = openSync(text, 'r')
  const buffer = Buffer.alloc(CHUNK)
  let rest = ''
  for (let length = 1; length > 0;) {
    length = readSync(file, buffer)
    const part = rest + buffer.toString('latin1', 0, length)
    const end = part.lastIndexOf('\n') + 1
    rest = part.slice(end)
    for (const word of part.slice(0, end).split(/\s+/)) if (word !== '') counts.set(word, (counts.get(word) ?? 0) + 1)
  }
  closeSync(file)
  return sorted([...counts].map(([word, count]) => `${word}\t${count}`))
}

const sorted = (lines: readonly string[]): string => [...lines].sort((a, b) => (a < b ? -1 : 1)).join('\n')

const resultIn = (name: string): string =>
  sorted(
    readdirSync(join(folder, name)).flatMap((part) =>
      readFileSync(join(folder, name, part), 'utf8')
        .trim()
        .split('\n'),
    ),
  )

async function timed<T>(what: string, run: () => T | Promise<T>): Promise<T> {
  const startMs = performance.now()
  const result = await run()
  console.log(`${what}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`)
  return result
}

const cluster = await RealCluster.create()
const children = new Set<ChildProcess>()

function start(...args: readonly string[]): ChildProcess {
  const env = { ...process.env, QUORATE_ENDPOINTS: cluster.urls.join() }
  const child = spawn(process.execPath, [BIN, ...args], { cwd: folder, env, stdio: 'ignore' })
  children.add(child)
  child.once('exit', () => children.delete(child))
  return child
}

const ended = (child: ChildProcess): Promise<unknown> => new Promise((resolve) => child.once('exit', resolve))

let machines = 0

/**
 * Starts a process that simulates a separate machine. If outputs are worker-local, its disk is deleted when it exits.
 */
function startWorking(...args: readonly string[]): ChildProcess {
  if (values.outputs !== 'workers') return start(...args)
  const disk = join(folder, `machine-${++machines}`)
  const child = start(...args, '--local-dir', disk, '--listen', '127.0.0.1:0')
  child.once('exit', () => rmSync(disk, { recursive: true, force: true }))
  return child
}

const newWorker = (): ChildProcess => startWorking('worker', '--tasks', '1')

/**
 * Alternately kills the master and a random worker, and starts a replacement. Every third process is instead suspended
 * for longer than its lease, so it wakes up running tasks that have been reassigned. The first fault also kills the
 * command that submitted the job.
 */
async function runUnderKills(out: string): Promise<void> {
  const client = new Client({ endpoints: cluster.urls })
  const pool = readFileSync(join(folder, '.quorate-mapreduce'), 'utf8').trim()
  const workers = Array.from({ length: Number(values.workers) }, newWorker)
  const command = start('mapreduce', 'words.mjs', 'text.txt', '--out', out, '--workers', '0')
  while (!readdirSync(folder).some((name) => name.startsWith(`.${out}.`))) await pause(100)
  const counts = { killed: 0, suspended: 0 }
  for (let blow = 0; !existsSync(join(folder, out)); blow++) {
    await pause(Number(values['kill-every']) * 1_000)
    await checkJobs(client, `mapreduce/${pool}/jobs/`)
    command.kill('SIGKILL')
    const { holder } = await client.lockInfo(`mapreduce/${pool}/master`)
    const master = workers.findIndex(({ pid }) => holder?.owner.includes(`:${pid}/`) === true)
    const at = blow % 2 === 0 && master !== -1 ? master : prng.below(workers.length)
    const worker = workers[at]!
    if (blow % 3 === 2) {
      worker.kill('SIGSTOP')
      setTimeout(() => worker.kill('SIGCONT'), SUSPENDED_MS)
      counts.suspended++
    } else {
      worker.kill('SIGKILL')
      workers[at] = newWorker()
      counts.killed++
    }
  }
  console.log(`${counts.killed} processes were killed, ${counts.suspended} suspended`)
  await client.close()
}

async function checkJobs(client: Client, prefix: string): Promise<void> {
  for await (const entry of client.list({ prefix })) {
    const { error } = entry.json() as { error?: string }
    if (error !== undefined) throw new Error(`the job failed: ${error}`)
  }
}

async function trial(): Promise<boolean> {
  await cluster.whole()
  await writeFile(join(folder, 'words.mjs'), MODULE)
  generate(Number(values.megabytes) * 1_000_000)
  const plain = await timed('a plain loop in one process', countPlainly)
  await timed('sort | uniq -c', () =>
    execFileSync('sh', ['-c', `tr -s ' ' '\\n' < text.txt | sort | uniq -c > sorted`], {
      cwd: folder,
      env: { ...process.env, LC_ALL: 'C', TMPDIR: folder },
    }),
  )
  await timed('quorate mapreduce', () => ended(startWorking('mapreduce', 'words.mjs', 'text.txt', '--out', 'calm')))
  await timed('quorate mapreduce with faults', () => runUnderKills('killed'))
  return resultIn('calm') === plain && resultIn('killed') === plain
}

try {
  const isEqual = await trial()
  console.log(isEqual ? 'all results are equal' : 'the results DIFFER')
  process.exitCode = isEqual ? 0 : 1
} finally {
  for (const child of children) child.kill('SIGKILL')
  await cluster.close()
  await rm(folder, { recursive: true, force: true })
}
