// Divides a revert into requests. The values are written in one transaction if they fit. With `batches`, each request
// does a bounded amount of work and returns a cursor for the next. There are two phases. The first plans all pages
// without writing, so that a missing version or permission, or a conflict, fails the revert before its first write. The
// second plans the pages again and writes one per request. The cursor carries the phase, so a client only has to follow
// it. A dry run has one phase, and reports one page per request.
//
// Pages also end by time, which must not split a revert that fits in one transaction. The first phase therefore counts
// the values to change. If they are few enough, the page that reaches the first of them continues to the last.
import type { KeyRange } from '../api/commands.ts'
import { QuorateError } from '../api/errors.ts'
import { WIRE_LIMITS } from '../api/limits.ts'
import { rangeOfKey } from '../api/ranges.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { HistoryAccess } from './history-access.ts'
import { KeySample, RevertPlanner, type PlannedWrite, type RevertPlan, type RevertScope } from './revert-plan.ts'
import { batchesOf } from './revert-writes.ts'

export interface RevertProgress {
  /** Set while a revert is still being checked: the revision after which no affected key may have changed. */
  readonly checkedSince?: number | undefined
  /** The number of values to change that the check has found. Afterwards, it is kept only for a small revert. */
  readonly changeCount?: number | undefined
}

export interface RevertStep {
  /** The revision at which the client reviewed the diff. */
  readonly ifRevision: number | undefined
  readonly isDryRun: boolean
  readonly allowsBatches: boolean
  /** Where the previous request ended. */
  readonly cursor: (RevertProgress & { readonly rest: KeyRange }) | undefined
}

/** Maximum number of pages that one request checks. Checking them costs about as much as writing one. */
const CHECKED_PAGES_MAX = 4

const NO_WRITES: RevertPlan = { writes: [], leased: new KeySample(), excluded: new KeySample(), next: undefined }

/** Returns the page that this request writes. It is empty during the first phase, which `checkedSince` continues. */
export async function nextStep(
  node: HistoryAccess,
  scope: RevertScope,
  { cursor, ifRevision, isDryRun, allowsBatches }: RevertStep,
  isPageDue: () => boolean,
): Promise<{ plan: RevertPlan } & RevertProgress> {
  const { range } = scope
  const planner = new RevertPlanner(node, scope)
  const isChecked = cursor !== undefined && cursor.checkedSince === undefined && !isDryRun
  const seen = isChecked ? scope.to : (cursor?.checkedSince ?? Math.min(ifRevision ?? scope.to, scope.to))
  const atomicCount = isChecked ? cursor.changeCount : undefined
  const isDue = (writes: readonly PlannedWrite[]): boolean =>
    allowsBatches && isPageDue() && (atomicCount === undefined || [0, atomicCount].includes(changesIn(writes)))
  const checkedPage = async (from: KeyString): Promise<RevertPlan> => {
    const plan = await planner.page({ from, to: range.to }, isDue)
    await planner.checkUnchangedSince(seen, { from, to: plan.next ?? range.to })
    if (!allowsBatches && (plan.next !== undefined || batchesOf(plan.writes)[0]!.length > 1)) throw tooLarge()
    await node.admitWrites(plan.writes.map(({ key }) => rangeOfKey(key)))
    return plan
  }
  const first = await checkedPage((cursor?.rest ?? range).from)
  if (isDryRun || isChecked) return { plan: first, changeCount: atomicCount }
  let changeCount = (cursor?.changeCount ?? 0) + changesIn(first.writes)
  for (let { next } = first, pages = 1; next !== undefined; pages++) {
    if (pages === CHECKED_PAGES_MAX || isPageDue())
      return { plan: { ...NO_WRITES, next }, checkedSince: seen, changeCount }
    const page = await checkedPage(next)
    changeCount += changesIn(page.writes)
    next = page.next
  }
  if (cursor === undefined) return { plan: first }
  const isSmall = changeCount <= WIRE_LIMITS.txnOperationsMax
  return { plan: { ...NO_WRITES, next: range.from }, changeCount: isSmall ? changeCount : undefined }
}

const changesIn = (writes: readonly PlannedWrite[]): number => writes.filter((write) => !write.isPrecedenceOnly).length

const tooLarge = (): QuorateError =>
  new QuorateError(
    'RANGE_TOO_LARGE',
    `This revert does not fit into one transaction (${WIRE_LIMITS.txnOperationsMax} keys, ${WIRE_LIMITS.txnBytesMax / 1_048_576} MiB). Nothing was written. Set the option batches to true to revert in several transactions, or use quorate revert.`,
  )
