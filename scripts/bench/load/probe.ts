// Measures scheduling and disk stalls of the machine. One process per CPU repeatedly sleeps for 10 ms and makes a
// synced 4 KiB write, with real-time priority (SCHED_FIFO) if permitted. A late wake-up then means that the CPU itself
// stalled, as in a virtual machine that has exhausted its quota. The arguments are a directory on the disk, the
// duration in seconds, and the CPU number. Prints one line of JSON.
import { execFileSync } from 'node:child_process'
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { argv, execPath, pid, stdout } from 'node:process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { runJson } from './run-json.ts'

const PERIOD_MS = 10
const BYTES = 4_096
const PROGRAM = fileURLToPath(import.meta.url)
/** Avoid helper threads: a real-time thread must not wait for a thread that it starves. */
const NODE_ARGUMENTS = ['--single-threaded', '--import', 'tsx']

/** The worst delays on any processor during one second of wall-clock time, in milliseconds. */
export interface ProbedSecond {
  /** Start of the second. */
  readonly atMs: number
  /** The longest wake-up delay. A timer normally fires 1 to 2 ms late. */
  readonly late: number
  /** The slowest write. */
  readonly write: number
}

export interface Probed {
  /** Whether the probe had real-time priority on all processors. */
  readonly goesFirst: boolean
  readonly seconds: readonly ProbedSecond[]
}

/** Runs one probe process per processor until `seconds` have elapsed or `signal` is aborted. */
export async function runProbe(folder: string, seconds: number, signal?: AbortSignal): Promise<Probed> {
  const argumentsOf = (processor: number): string[] => [folder, String(seconds), String(processor)]
  const probes = await Promise.all(
    Array.from({ length: availableParallelism() }, (_, processor) =>
      runJson<Probed>(execPath, [...NODE_ARGUMENTS, PROGRAM, ...argumentsOf(processor)], signal),
    ),
  )
  return { goesFirst: probes.every(({ goesFirst }) => goesFirst), seconds: worstOf(probes) }
}

function worstOf(probes: readonly Probed[]): readonly ProbedSecond[] {
  const worst = new Map<number, ProbedSecond>()
  for (const { atMs, late, write } of probes.flatMap(({ seconds }) => seconds)) {
    const known = worst.get(atMs) ?? { late: 0, write: 0 }
    worst.set(atMs, { atMs, late: Math.max(known.late, late), write: Math.max(known.write, write) })
  }
  return [...worst.values()].sort((a, b) => a.atMs - b.atMs)
}

/** Pins the process to a CPU with real-time priority. Requires Linux and the necessary privileges. */
function settle(processor: number): boolean {
  try {
    // These commands affect only the main thread, whose thread id equals the process id.
    execFileSync('taskset', ['--cpu-list', '--pid', String(processor), String(pid)], { stdio: 'ignore' })
    execFileSync('chrt', ['--fifo', '--pid', '50', String(pid)], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

async function probe(folder: string, seconds: number, processor: number): Promise<Probed> {
  const goesFirst = settle(processor)
  const file = openSync(join(folder, `probe-${processor}`), constants.O_RDWR | constants.O_CREAT | constants.O_DSYNC)
  const block = Buffer.alloc(BYTES, 0x71)
  // Allocates the blocks of the file. Later writes change only their contents.
  writeSync(file, block, 0, BYTES, 0)
  const measured: { atMs: number; late: number; write: number }[] = []
  const endMs = performance.now() + seconds * 1_000
  for (;;) {
    // Both delays are attributed to the second in which the iteration began.
    const atMs = Math.floor(Date.now() / 1_000) * 1_000
    const sleptFromMs = performance.now()
    if (sleptFromMs >= endMs) break
    await new Promise((resolve) => setTimeout(resolve, PERIOD_MS))
    const wokenMs = performance.now()
    writeSync(file, block, 0, BYTES, 0)
    const writtenMs = performance.now()
    if (measured.at(-1)?.atMs !== atMs) measured.push({ atMs, late: 0, write: 0 })
    const latest = measured.at(-1)!
    latest.late = Math.max(latest.late, wokenMs - sleptFromMs - PERIOD_MS)
    latest.write = Math.max(latest.write, writtenMs - wokenMs)
  }
  closeSync(file)
  return { goesFirst, seconds: measured }
}

if (argv[1] !== undefined && import.meta.url === pathToFileURL(argv[1]).href) {
  stdout.write(`${JSON.stringify(await probe(argv[2]!, Number(argv[3]), Number(argv[4])))}\n`)
}
