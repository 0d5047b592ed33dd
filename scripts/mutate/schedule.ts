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
  /** Whether the mutants have already passed several other files. */
  readonly expectsPass: boolean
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
}

const STARTUP_MS = 1_000
/** A baseline serves all mutants, so the one that asked for it is charged no more than this. */
const BASELINE_CHARGE_MS = 4_000
/** A mutant that has passed this many files will probably pass the next, so it shares its runs with others. */
const PASSES_BEFORE_SHARING = 2
/** Mutants that are closer could hide each other's effect. */
const LINES_APART = 20

const areApart = (a: Mutant, b: Mutant): boolean =>
  a.file !== b.file ||
  Math.max(a.location.start.line - b.location.end.line, b.location.start.line - a.location.end.line) >= LINES_APART

export class Schedule {
  readonly #candidates: ReadonlyMap<Mutant, readonly TestFile[]>
  readonly #findings: Findings
  readonly #spentMs = new Map<Mutant, number>()
  readonly #running = new Set<ScheduledStep>()

  /** `candidates` has the test files that import each mutant, nearest first. */
  constructor(candidates: ReadonlyMap<Mutant, readonly TestFile[]>, findings: Findings) {
    this.#candidates = candidates
    this.#findings = findings
    for (const mutant of candidates.keys()) this.#spentMs.set(mutant, this.#passesOf(mutant) * STARTUP_MS)
  }

  /** Returns nothing if all remaining steps are running, or depend on one that is. */
  take(): ScheduledStep | undefined {
    const busy = new Set([...this.#running].flatMap(({ mutants }) => mutants))
    const open = [...this.#candidates.keys()].filter(({ id }) => this.#findings.catchOf(id) === undefined)
    const proposals = open.flatMap((mutant) => this.#proposalOf(mutant) ?? [])
    proposals.sort((a, b) => Number(busy.has(a.mutant)) - Number(busy.has(b.mutant)) || a.totalMs - b.totalMs)
    if (proposals.length === 0) return undefined
    const { mutant, test } = proposals[0]!
    const kind = this.#findings.baselineOf(test) === undefined ? 'baseline' : 'trial'
    const expectsPass = this.#expectsPass(mutant)
    const mutants = kind === 'trial' && expectsPass ? this.#groupOf(mutant, open, test) : [mutant]
    const step: ScheduledStep = { kind, test, mutants, expectsPass }
    this.#running.add(step)
    return step
  }

  finish(step: ScheduledStep, ms: number): void {
    this.#running.delete(step)
    const chargeMs = step.kind === 'baseline' ? Math.min(ms, BASELINE_CHARGE_MS) : ms / step.mutants.length
    for (const mutant of step.mutants) this.#spentMs.set(mutant, this.#spentMs.get(mutant)! + chargeMs)
  }

  statuses(): MutantStatus[] {
    return [...this.#candidates].map(([mutant, tests]) => {
      const passed = this.#passesOf(mutant)
      if (this.#findings.catchOf(mutant.id) !== undefined) return { mutant, passed, remaining: 0, verdict: 'caught' }
      const remaining = tests.filter((test) => this.#mayCatch(mutant, test)).length
      if (remaining > 0) return { mutant, passed, remaining, verdict: 'unfinished' }
      return { mutant, passed, remaining, verdict: passed > 0 ? 'survived' : 'not covered' }
    })
  }

  /** The cost of a file is its expected time, multiplied by its rank. */
  #proposalOf(mutant: Mutant): Proposal | undefined {
    let best: Proposal | undefined
    let bestCost = Infinity
    for (const [at, test] of this.#candidates.get(mutant)!.entries()) {
      if (STARTUP_MS * (at + 1) >= bestCost) break
      const ms = this.#canTry(mutant, test) ? this.#expectedMs(mutant, test) : Infinity
      if (ms * (at + 1) >= bestCost) continue
      bestCost = ms * (at + 1)
      best = { mutant, test, totalMs: this.#spentMs.get(mutant)! + ms }
    }
    return best
  }

  #expectedMs(mutant: Mutant, test: TestFile): number {
    const baseline = this.#findings.baselineOf(test)
    if (baseline !== undefined)
      return coveringTests(baseline, [mutant.id]).reduce((sum, { ms }) => sum + ms, STARTUP_MS + baseline.hooksMs)
    // These guesses are high, because the file must run twice and may not reach the mutant.
    if (LONG.includes(test.path)) return 120_000
    return isSlow(test.path) ? 20_000 : 6_000
  }

  #groupOf(first: Mutant, others: readonly Mutant[], test: TestFile): Mutant[] {
    const group = [first]
    for (const other of others.filter((mutant) => this.#canTry(mutant, test) && this.#expectsPass(mutant)))
      if (group.every((member) => areApart(member, other))) group.push(other)
    return group
  }

  #expectsPass(mutant: Mutant): boolean {
    return this.#passesOf(mutant) >= PASSES_BEFORE_SHARING
  }

  #passesOf(mutant: Mutant): number {
    return this.#candidates.get(mutant)!.filter((test) => this.#findings.hasPassed(mutant.id, test)).length
  }

  #mayCatch({ id }: Mutant, test: TestFile): boolean {
    if (this.#findings.hasPassed(id, test)) return false
    const baseline = this.#findings.baselineOf(test)
    return baseline === undefined || coveringTests(baseline, [id]).length > 0
  }

  #canTry(mutant: Mutant, test: TestFile): boolean {
    const isTaken = [...this.#running].some(
      (step) => step.test === test && (step.kind === 'baseline' || step.mutants.includes(mutant)),
    )
    return !isTaken && this.#mayCatch(mutant, test)
  }
}
