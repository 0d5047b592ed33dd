// Decides what follows when a node fails. `quorate serve`, the processes of stores and embedded nodes all use it.
import { FATAL_CODES, type FatalCode } from '../node/errors.ts'
import type { NodeConfig } from './config/index.ts'

const PERMANENT_FAILURES: ReadonlySet<FatalCode | undefined> = new Set<FatalCode>([
  'REMOVED',
  'LOST_DATA',
  'SET_BACK',
  'NAME_TAKEN',
  'RESTORED_TWICE',
  'DISTRUSTED',
  'CANNOT_APPLY',
])

type RejoinSettings = Pick<NodeConfig, 'whenLost' | 'initialCluster'>

/** A node that bootstrapped a single-node cluster cannot rejoin. Without its data, it would serve an empty store. */
const mayRejoin = ({ whenLost, initialCluster }: RejoinSettings): boolean =>
  whenLost === 'rejoin' && initialCluster.length !== 1

/** Whether a service manager should leave the node stopped, because another start would fail or hide a loss of data. */
export const isPermanentFailure = (error: unknown, settings: RejoinSettings): boolean =>
  PERMANENT_FAILURES.has(fatalCodeOf(error)) || (fatalCodeOf(error) === 'FILES_LOST' && !mayRejoin(settings))

/**
 * Whether a node that has stopped itself must be started again in this process, to join its cluster or to reopen or
 * replace its state.
 */
export const shouldRestart = (error: Error, settings: RejoinSettings): boolean =>
  fatalCodeOf(error) === 'START_AGAIN' || (fatalCodeOf(error) === 'LOST_DATA' && mayRejoin(settings))

export const fatalCodeOf = (error: unknown): FatalCode | undefined => FATAL_CODES.find((code) => code === codeOf(error))

/** The code of an expected system or Quorate error. Errors caused by bugs have none. */
export function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined
  const { code } = error as { code?: unknown }
  return typeof code === 'string' ? code : codeOf(error.cause)
}
