// Decides what follows when a node fails. `quorate serve`, the processes of stores and embedded nodes all use it.
import type { NodeConfig } from './config/index.ts'

/** Failures that already existed in release 0.1.0 are not listed, so that they keep exit code 1. */
const PERMANENT_FAILURES: ReadonlySet<unknown> = new Set([
  'REMOVED',
  'LOST_DATA',
  'SET_BACK',
  'NAME_TAKEN',
  'DISTRUSTED',
  'CANNOT_APPLY',
])

/** Whether the failure would recur with the same configuration and directory. */
export const isPermanentFailure = (error: unknown): boolean => PERMANENT_FAILURES.has(codeOf(error))

/**
 * Whether a node that has stopped itself must be started again in this process, to join its cluster or replace its
 * state. A node that bootstrapped a single-node cluster is not, because it would serve an empty store.
 */
export const shouldRestart = (
  error: Error,
  { whenLost, initialCluster }: Pick<NodeConfig, 'whenLost' | 'initialCluster'>,
): boolean =>
  codeOf(error) === 'START_AGAIN' ||
  (codeOf(error) === 'LOST_DATA' && whenLost === 'rejoin' && initialCluster.length !== 1)

/** The code of an expected system or Quorate error. Errors caused by bugs have none. */
export function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined
  const { code } = error as { code?: unknown }
  return typeof code === 'string' ? code : codeOf(error.cause)
}
