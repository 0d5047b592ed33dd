// The observer's record of one member.
import type { KeyChange } from '../../../src/kv/types.ts'
import type { LogWrite } from '../../../src/node/ports.ts'
import type { LogIndex, NodeId } from '../../../src/raft/index.ts'
import { LogMirror } from './log-mirror.ts'

export class ObservedMember {
  readonly name: string
  readonly id: NodeId
  mirror = new LogMirror()
  /** What it held when it was wiped: what it had acknowledged then was durable when that counted. */
  lost: LogMirror | undefined
  /** The append under way. */
  pending: LogWrite | undefined
  appliedIndex: LogIndex = 0
  /** The last state that was installed in this life. */
  installedIndex: LogIndex = 0
  /** A state is swapped, and its log does not know yet. */
  isSwapping = false
  /** Of the entry that is being applied. */
  changes: KeyChange[] = []
  installs = 0

  constructor({ name, id }: { readonly name: string; readonly id: NodeId }) {
    this.name = name
    this.id = id
  }

  /** Its log as the process has it: with the append under way. */
  get log(): LogMirror {
    if (this.pending === undefined) return this.mirror
    const log = this.mirror.copy()
    log.append(this.pending)
    return log
  }
}
