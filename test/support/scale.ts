// Scales the cluster tests: small by default, and full size with QUORATE_FULL=1.
import { readFile } from 'node:fs/promises'
import type { RealNode } from './real-cluster.ts'

export const IS_FULL = process.env['QUORATE_FULL'] === '1'

/** Chooses between the default and the full size. */
export const scaled = (everyRun: number, full: number): number => (IS_FULL ? full : everyRun)

/** Exceeds the default test timeout only at full size. */
export const LONG_MS = IS_FULL ? 900_000 : 240_000

/** Prints a test's measurements on one line. */
export function printResult(line: string): void {
  process.stderr.write(`    ${line}\n`)
}

/** Returns the resident memory of a process, in MiB. */
export async function residentMiB(node: RealNode): Promise<number> {
  const text = await readFile(`/proc/${node.pid}/status`, 'utf8')
  const kib = /^VmRSS:\s+(\d+) kB$/m.exec(text)?.[1]
  if (kib === undefined) throw new Error(`the kernel does not say how large process ${node.pid} is`)
  return Math.round(Number(kib) / 1024)
}

/** Returns the files that a process has mapped into memory. */
export async function mappedFiles(node: RealNode): Promise<readonly string[]> {
  const text = await readFile(`/proc/${node.pid}/maps`, 'utf8')
  return text.split('\n').flatMap((line) => /\s(\/.*)$/.exec(line)?.[1] ?? [])
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = sorted[Math.floor(sorted.length / 2)]
  if (middle === undefined) throw new Error('no values have no median')
  return middle
}

/** Only for intervals that are part of a test's design, such as a write rate. Never use it to wait for a condition. */
export const pauseFor = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
