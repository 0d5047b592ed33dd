// Chooses what to run next. Each mutant proposes its most promising test file, and the one that will then have had the
// least time goes first. So cheap verdicts come early, and a run can be stopped at any time.
import { LONG } from '../../test/support/long-first.ts'
import type { Findings } from './findings.ts'
import type { Mutant } from './mutants.ts'
import { isSlow, type TestFile } from './test-files.ts'
import { coveringTests } from './trial.ts'

export interface ScheduledStep {
  readonly kind: 'baseline' | 'trial'
  readonly test: TestFile
  readonly mutants: readonly Mutant[]
  /** Likely survivors that are active during a baseline. If it passes, they need no run of their own. */
  readonly passengers: readonly Mutant[]
}

export interface MutantStatus {
  readonly mutant: Mutant
  readonly verdict: 'caught' | 'survived' | 'not covered' | 'unfinished'
  /** Numbers of test files. */
  readonly passed: number
  readonly remaining: number
}

interface Proposal {
  readonly mutant: Mutant
  readonly test: TestFile
  readonly totalMs: number
  /** A running step may catch the mutant, or give it a better choice. */
  readonly isSpeculative: boolean
}

const STARTUP_MS = 1_000
/** A baseline serves all mutants, so the one that asked for it is charged no more than this. */
const BASELINE_CHARGE_MS = 4_000
/** A mutant that has passed this many files will probably pass the next, so it shares its runs with others. */
const PASSES_BEFORE_SHARING = 4
/** It then waits until the others have had this much time, because each latecomer needs those runs again. */
const GATHERING_MS = 45_000
/** Mutants that are closer could hide each other's effect. */
const LINES_APART = 20
/** A passenger could keep a test from reaching another mutant, so the nearest files of an untried one carry none. */
const NEAR_FILES = 8

const isLong = ({ path }: TestFile): boolean => LONG.includes(path) || path.startsWith('test/system/')

const areApart = (a: Mutant, b: Mutant): boolean =>
  a.file !== b.file ||
  Math.max(a.location.start.line - b.location.end.line, b.location.start.line - a.location.end.line) >= LINES_APART

/** What a mutant has tried, and what it still can. */
interface Prospects {
  /** The positions of its test files, nearest first, from 1. */
  readonly ranks: ReadonlyMap<TestFile, number>
  /** The expected time of each file that may still catch it, nearest first. */
  readonly remainingMs: Map<TestFile, number>
  readonly passed: Set<TestFile>
  /** The number of other files that it has passed in earlier runs. */
  passedBefore: number
  spentMs: number
}

export class Schedule {
  readonly #findings: Findings
  readonly #prospects = new Map<Mutant, Prospects>()
  readonly #running = new Set<ScheduledStep>()

  /** `candidates` has the test files that import each mutant, nearest first. */
  constructor(candidates: ReadonlyMap<Mutant, readonly TestFile[]>, findings: Findings) {
    this.#findings = findings
    for (const [mutant, tests] of candidates) {
      const ranks = new Map(tests.map((test, at) => [test, at + 1]))
      const prospects: Prospects = { ranks, remainingMs: new Map(), passed: new Set(), passedBefore: 0, spentMs: 0 }
      for (const test of tests) this.#update(mutant, prospects, test)
      prospects.passedBefore = findings.passCountOf(mutant.id) - prospects.passed.size
      prospects.spentMs = prospects.passed.size * STARTUP_MS
      this.#prospects.set(mutant, prospects)
    }
  }

  /** Returns nothing if all remaining steps are running, or depend on one that is. */
  take(): ScheduledStep | undefined {
    const open = [...this.#prospects.keys()].filter(({ id }) => this.#findings.catchOf(id) === undefined)
    const proposals = open.flatMap((mutant) => this.#proposalOf(mutant) ?? [])
    proposals.sort((a, b) => Number(a.isSpeculative) - Number(b.isSpeculative) || a.totalMs - b.totalMs)
    if (proposals.length === 0) return undefined
    const { mutant, test } = proposals[0]!
    const kind = this.#findings.baselineOf(test) === undefined ? 'baseline' : 'trial'
    const mutants = kind === 'trial' && this.#shares(mutant, test) ? this.#groupOf([mutant, ...open], test) : [mutant]
    const isNear = open.some(
      (other) => !this.#expectsPass(other) && (this.#prospects.get(other)!.ranks.get(test) ?? Infinity) <= NEAR_FILES,
    )
    const passengers = kind === 'baseline' && !isNear ? this.#groupOf(open, test) : []
    const step: ScheduledStep = { kind, test, mutants, passengers }
    this.#running.add(step)
    return step
  }

  /** Call it after the results of the step have been added to the findings. */
  finish(step: ScheduledStep, ms: number): void {
    this.#running.delete(step)
    const chargeMs = step.kind === 'baseline' ? Math.min(ms, BASELINE_CHARGE_MS) : ms / step.mutants.length
    for (const mutant of step.mutants) this.#prospects.get(mutant)!.spentMs += chargeMs
    for (const [mutant, prospects] of this.#prospects)
      for (const test of prospects.remainingMs.keys())
        if (test.path === step.test.path) this.#update(mutant, prospects, test)
  }

  statuses(): MutantStatus[] {
    return [...this.#prospects].map(([mutant, { remainingMs, passed: files }]) => {
      const [passed, remaining] = [files.size, remainingMs.size]
      if (this.#findings.catchOf(mutant.id) !== undefined) return { mutant, passed, remaining: 0, verdict: 'caught' }
      if (remaining > 0) return { mutant, passed, remaining, verdict: 'unfinished' }
      return { mutant, passed, remaining, verdict: passed > 0 ? 'survived' : 'not covered' }
    })
  }

  #update(mutant: Mutant, { passed, remainingMs }: Prospects, test: TestFile): void {
    if (this.#findings.hasPassed(mutant.id, test)) passed.add(test)
    const ms = passed.has(test) ? undefined : this.#expectedMs(mutant, test)
    if (ms === undefined) remainingMs.delete(test)
    else remainingMs.set(test, ms)
  }

  /** Returns undefined if the file is known not to reach the mutant. */
  #expectedMs(mutant: Mutant, test: TestFile): number | undefined {
    const baseline = this.#findings.baselineOf(test)
    // These guesses are high, because the file must run twice and may not reach the mutant.
    if (baseline === undefined) return LONG.includes(test.path) ? 120_000 : isSlow(test.path) ? 20_000 : 6_000
    const tests = coveringTests(baseline, [mutant.id])
    if (tests.length === 0) return undefined
    const totalMs = (test.isWhole === true ? baseline.tests : tests).reduce((sum, { ms }) => sum + ms, baseline.hooksMs)
    // A trial ends at the first failure, which is usually early.
    return STARTUP_MS + totalMs / Math.sqrt(tests.length)
  }

  /** The cost of a file is its expected time, multiplied by the square of its rank. */
  #proposalOf(mutant: Mutant): Proposal | undefined {
    const { ranks, remainingMs, spentMs } = this.#prospects.get(mutant)!
    let best: Proposal | undefined
    let bestCost = Infinity
    let isSpeculative = [...this.#running].some(({ mutants }) => mutants.includes(mutant))
    for (const [test, ms] of remainingMs) {
      const weight = ranks.get(test)! ** 2
      if (STARTUP_MS * weight >= bestCost) break
      if (ms * weight >= bestCost) continue
      if (this.#canTry(mutant, test)) {
        bestCost = ms * weight
        best = { mutant, test, totalMs: spentMs + ms + (this.#expectsPass(mutant) ? GATHERING_MS : 0), isSpeculative }
      } else isSpeculative = true
    }
    return best
  }

  #groupOf(mutants: readonly Mutant[], test: TestFile): Mutant[] {
    const group: Mutant[] = []
    for (const other of mutants.filter((mutant) => this.#shares(mutant, test) && this.#canTry(mutant, test)))
      if (group.every((member) => areApart(member, other))) group.push(other)
    return group
  }

  /** The longest files are too slow to run for each mutant. */
  #shares(mutant: Mutant, test: TestFile): boolean {
    return this.#expectsPass(mutant) || isLong(test)
  }

  /** Not before its nearest files, or a mutant that every test reaches would always be busy in some group. */
  #expectsPass(mutant: Mutant): boolean {
    const { passed, passedBefore, remainingMs, ranks } = this.#prospects.get(mutant)!
    if (passed.size + passedBefore < PASSES_BEFORE_SHARING) return false
    for (const test of remainingMs.keys()) if (!isLong(test)) return ranks.get(test)! > PASSES_BEFORE_SHARING
    return true
  }

  #canTry(mutant: Mutant, test: TestFile): boolean {
    const isTaken = [...this.#running].some(
      (step) => step.test.path === test.path && (step.kind === 'baseline' || step.mutants.includes(mutant)),
    )
    return !isTaken && this.#prospects.get(mutant)!.remainingMs.has(test)
  }
}
