// Tries to detect one mutation by simulation. It runs seeds on the mutated sources until one fails that passes on the
// original. Several runs with disjoint seeds show whether that was luck. A mutation that survives the first run counts
// as a survivor.
import type { Bug } from './bug.ts'
import { createMutatedTree, type MutatedTree } from './mutated-tree.ts'
import { SeedProcess } from './seed-process.ts'

export interface Effort {
  readonly runs: number
  /** A run ends at this number of seeds or CPU seconds, whichever is reached first. */
  readonly seedsMax: number
  readonly secondsMax: number
}

export interface Run {
  /** The seed that detected the mutation. */
  readonly seed: number | undefined
  /** The number of seeds run, including the last. */
  readonly seeds: number
  readonly cpuSeconds: number
  readonly evidence: string
}

export interface Verdict {
  readonly runs: readonly Run[]
  /** Undefined if the mutation survived most runs. */
  readonly medianSeeds: number | undefined
  readonly medianSeconds: number | undefined
}

/** The seed ranges are disjoint from each other and from those of other suites. */
const firstSeed = (run: number): number => 10_000_000 * (run + 1)

/** The unmutated sources, to confirm that the mutation causes the failure. */
export class Control {
  readonly #tree: MutatedTree = createMutatedTree(undefined)
  readonly #process = new SeedProcess(this.#tree.root)
  #last: Promise<unknown> = Promise.resolve()

  /** Runs one seed at a time for all callers. */
  async passes(seed: number): Promise<boolean> {
    const end = this.#last.then(() => this.#process.run(seed))
    this.#last = end
    return (await end).failure === undefined
  }

  close(): void {
    this.#process.close()
    this.#tree.remove()
  }
}

export async function detectBySimulation(bug: Bug, effort: Effort, control: Control): Promise<Verdict> {
  const tree = createMutatedTree(bug)
  const process = new SeedProcess(tree.root)
  const runs: Run[] = []
  try {
    for (let at = 0; at < effort.runs && !isDecided(runs, effort.runs); at++) {
      runs.push(await searchSeeds(firstSeed(at), effort, process, control))
    }
  } finally {
    process.close()
    tree.remove()
  }
  return {
    runs,
    medianSeeds: median(runs.map((run) => (run.seed === undefined ? Infinity : run.seeds))),
    medianSeconds: median(runs.map((run) => (run.seed === undefined ? Infinity : run.cpuSeconds))),
  }
}

/** Stop early if the first run or a majority of runs missed the mutation. */
const isDecided = (runs: readonly Run[], wanted: number): boolean =>
  (runs.length > 0 && runs[0]!.seed === undefined) || runs.filter(({ seed }) => seed === undefined).length > wanted / 2

async function searchSeeds(first: number, effort: Effort, process: SeedProcess, control: Control): Promise<Run> {
  let cpuSeconds = 0
  let seeds = 0
  let evidence = ''
  while (seeds < effort.seedsMax && cpuSeconds < effort.secondsMax) {
    const seed = first + seeds++
    const end = await process.run(seed)
    cpuSeconds += end.cpuSeconds
    if (end.failure === undefined) continue
    if (end.isLate) evidence = `seed ${seed}: ${end.failure}`
    else if (await control.passes(seed)) return { seed, seeds, cpuSeconds, evidence: end.failure }
    else evidence = `seed ${seed} also fails without the mutation`
  }
  return { seed: undefined, seeds, cpuSeconds, evidence }
}

function median(values: readonly number[]): number | undefined {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = sorted[Math.floor(sorted.length / 2)]
  return middle === Infinity ? undefined : middle
}
