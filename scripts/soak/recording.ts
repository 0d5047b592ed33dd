// Records the memory, descriptors, disk space and CPU time of processes. Linux only.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { MemoryProbes } from '../../test/support/probed-memory.ts'
import { anonymousBytes, cpuMicros, folderBytes } from '../bench/measure.ts'

export const FIGURES = {
  live: 'Live memory (MiB)',
  private: 'Private memory (MiB)',
  descriptors: 'Descriptors',
  disk: 'Disk space (MiB)',
  cpu: 'CPU time (s)',
} as const
export type SoakFigure = keyof typeof FIGURES

export interface SoakProcess {
  readonly name: string
  readonly kind: 'node' | 'backups' | 'service'
  readonly pid: number
  readonly directory?: string
  /** Memory that is allocated at the start, but counts as private memory only when it is used. */
  readonly reservedMiB?: number
}

export interface SoakSample extends Readonly<Record<SoakFigure, number | undefined>> {
  readonly step: number
  readonly minute: number
}

export interface SoakSeries extends Pick<SoakProcess, 'name' | 'kind'> {
  readonly samples: SoakSample[]
}

const MiB = 2 ** 20
/** Measuring live memory collects the garbage. Doing that at every step would lower the private memory. */
const LIVE_EVERY_STEPS = 10

export const childrenOf = (pid: number): number[] =>
  (readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []).map(Number)

export class Recording {
  readonly #probes: MemoryProbes
  readonly #startMs = performance.now()
  readonly #series = new Map<number, SoakSeries>()

  constructor(probes: MemoryProbes) {
    this.#probes = probes
  }

  get series(): SoakSeries[] {
    return [...this.#series.values()]
  }

  async sample(step: number, { name, kind, pid, directory, reservedMiB = 0 }: SoakProcess): Promise<void> {
    try {
      const counted = {
        private: anonymousBytes(pid) / MiB,
        descriptors: readdirSync(`/proc/${pid}/fd`).length,
        disk: directory === undefined ? undefined : folderBytes(directory) / MiB,
        cpu: cpuMicros(pid) / 1e6,
      }
      const usage = step % LIVE_EVERY_STEPS === 0 ? await this.#probes.measure(pid) : undefined
      const live = usage && (usage.heapUsed + usage.arrayBuffers) / MiB - reservedMiB
      if (!this.#series.has(pid)) this.#series.set(pid, { name, kind, samples: [] })
      this.#series
        .get(pid)!
        .samples.push({ step, minute: (performance.now() - this.#startMs) / 60_000, live, ...counted })
    } catch (error) {
      // A node starts and ends its backup process at any time, and removes directories while they are measured.
      const isTransient =
        kind === 'backups' || ((error as NodeJS.ErrnoException).code === 'ENOENT' && existsSync(`/proc/${pid}`))
      if (!isTransient) throw error
      console.error(`${name} could not be measured after step ${step}: ${String(error)}`)
    }
  }
}
