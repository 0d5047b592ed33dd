// What a command needs permission for. For keys it follows from the table of operations; other commands do not compile without a line here.
import { unreachable } from '../lib/assert.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { ClusterRight } from './auth.ts'
import type { ClientCommand, Fence, KeyRange, TxnOperation } from './commands.ts'
import type { Use } from './operation.ts'
import { isKeyCommand, touchesOf } from './operations.ts'
import { rangeOfKey } from './ranges.ts'

export type Need =
  | { readonly kind: 'read' | 'write'; readonly range: KeyRange }
  | { readonly kind: 'lock'; readonly name: KeyString }
  | { readonly kind: 'cluster'; readonly right: ClusterRight }
  /** To change who may do what. Only `admin` may. */
  | { readonly kind: 'accounts' }

export const reading = (range: KeyRange): Need => ({ kind: 'read', range })
const writing = (range: KeyRange): Need => ({ kind: 'write', range })
export const locking = (name: KeyString): Need => ({ kind: 'lock', name })
export const onCluster = (right: ClusterRight): Need => ({ kind: 'cluster', right })

/**
 * Nothing means that any account will do. Whose lease it is decides the state machine: the command may be the first to arrive at a node
 * that does not know the lease yet.
 */
export function needsOf(command: ClientCommand): readonly Need[] {
  if (isKeyCommand(command)) return [...fenceNeeds(command.fence), ...keyNeeds(command)]
  switch (command.op) {
    case 'lock':
    case 'unlock':
    case 'proclaim':
      return [locking(command.name)]
    case 'compact':
    case 'purge':
    case 'advance-revision':
      return [onCluster('admin')]
    case 'auth':
      return [{ kind: 'accounts' }]
    case 'lease-grant':
    case 'lease-keep-alive':
    case 'lease-revoke':
    case 'session-open':
    case 'session-keep-alive':
    case 'session-close':
      return []
    default:
      return unreachable(command)
  }
}

/** A transaction needs the rights of both branches: otherwise the refusal would tell the outcome of the comparisons. */
function keyNeeds(command: TxnOperation): readonly Need[] {
  const needs: Need[] = []
  const note = (range: KeyRange, { writes, tells }: Use): void => {
    if (writes !== 'nothing') needs.push(writing(range))
    if (tells !== 'nothing') needs.push(reading(range))
  }
  touchesOf(command, { key: (key, use) => note(rangeOfKey(key), use), range: note })
  return needs
}

/** Whether a fence holds tells who has the lock. */
const fenceNeeds = (fence: Fence | undefined): readonly Need[] => (fence === undefined ? [] : [locking(fence.lock)])
