// Recognizes the differences from etcd that README.md explains.
import { isDeepStrictEqual } from 'node:util'
import type { Entry, Event, Operation, OperationResult, Range, Step } from './operations.ts'

const SORTED_FIELDS = { VERSION: 'version', CREATE: 'createRevision', MOD: 'modRevision', VALUE: 'value' } as const

interface StepResult {
  readonly entries?: readonly Entry[]
  readonly more?: boolean
  readonly succeeded?: boolean
  readonly results?: readonly StepResult[]
}

export function isKnownDifference(
  operation: Operation,
  theirs: OperationResult,
  ours: OperationResult,
  compacted: number,
): boolean {
  if ('error' in ours || 'error' in theirs) return false
  if (operation.op !== 'watch') return isDeepStrictEqual(withoutTies(operation, theirs), withoutTies(operation, ours))
  const isAtCompaction = ({ entry }: Event): boolean => entry.modRevision === compacted
  const events = ours.events?.map((event) => (isAtCompaction(event) ? { ...event, prev: null } : event))
  const withoutDeletes = events?.filter((event) => event.kind === 'put' || !isAtCompaction(event))
  return [events, withoutDeletes].some((each) => isDeepStrictEqual(theirs, { ...ours, events: each }))
}

/** Orders entries with equal sort fields by key. If a limit cuts such a group, its members may differ too. */
function withoutTies(operation: Operation, result: StepResult): object {
  if (operation.op === 'txn') {
    const steps = result.succeeded === true ? operation.success : operation.failure
    return { ...result, results: result.results?.map((each, at) => withoutTies(steps[at]!, each)) }
  }
  if (operation.op !== 'get' || operation.more === undefined || operation.more.target === 'KEY') return result
  const field = SORTED_FIELDS[operation.more.target]
  const groups: Entry[][] = []
  for (const entry of result.entries ?? []) {
    if (groups.at(-1)?.[0]![field] === entry[field]) groups.at(-1)!.push(entry)
    else groups.push([entry])
  }
  const entries = groups.map((group, at) =>
    result.more === true && at === groups.length - 1
      ? group.map((entry) => entry[field])
      : group.sort((a, b) => (a.key < b.key ? -1 : 1)),
  )
  return { ...result, entries }
}

/** Whether a nested transaction puts a key that a later one deletes. Only etcd accepts that. */
export function deletesNestedPut(operation: Operation): boolean {
  if (operation.op !== 'txn') return false
  return [operation.success, operation.failure].some((steps) => {
    const putKeys: string[] = []
    return steps.some((step) => {
      if (step.op !== 'txn') return false
      const writes = leavesOf(step)
      const deletesPut = writes.some((each) => each.op === 'delete' && putKeys.some((key) => isIn(each.range, key)))
      putKeys.push(...writes.flatMap((each) => (each.op === 'put' ? [each.key] : [])))
      return deletesPut || deletesNestedPut(step)
    })
  })
}

const leavesOf = (step: Step): Step[] =>
  step.op === 'txn' ? [...step.success, ...step.failure].flatMap(leavesOf) : [step]

const isIn = ({ from, to }: Range, key: string): boolean => (to === undefined ? key === from : from <= key && key < to)
