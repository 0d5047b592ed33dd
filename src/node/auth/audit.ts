// The audit trail: every write of the cluster with its account, as this node applies it, and every request that this node refuses. It never
// holds a request up. The sink may fall behind, and says what it has left out.
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { needsOf } from '../../api/needs.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { accountOf } from '../../api/vouch.ts'
import type { Applied } from '../driver/applier.ts'
import type { AuditSink, Clock } from '../ports.ts'
import { describeNeed, describeRange } from './describe-need.ts'

/** Refused requests with a line of their own in a second. Otherwise anybody could fill the file, until earlier lines are removed. */
const DENIED_MAX = 100
const SECOND_MS = 1_000

/** Who was refused. `token`: its id, also if it is not valid. */
export interface Denied {
  readonly account: string
  readonly token: string | undefined
  readonly address: string | undefined
}

export class Audit {
  readonly #sink: AuditSink
  readonly #clock: Pick<Clock, 'now'>
  #index: number
  #secondEndsAtMs = -Infinity
  #denied = 0

  /** `index`: the last entry that the state has. */
  constructor(sink: AuditSink, clock: Pick<Clock, 'now'>, index: number) {
    this.#sink = sink
    this.#clock = clock
    this.#index = index
  }

  onApplied({ id, batch, results }: Applied): void {
    this.#index = id.index
    if (this.#denied > DENIED_MAX) this.#endSecond()
    batch?.groups.forEach(({ tag, vouch, commands }, group) => {
      // The leader's own commands end what has expired.
      if (tag.number === 0) return
      commands.forEach((command, at) => {
        const result = results[group]![at]!
        // The node that checked it sends it again.
        if (result.kind === 'refused' && result.reason === 'unchecked') return
        const account = vouch === undefined ? '' : accountOf(vouch, at)
        this.#sink.write({
          index: id.index,
          account,
          ...describeCommand(command as ClientCommand),
          ...describeResult(result),
        })
      })
    })
  }

  /** The state up to `index` came from the leader, without the commands that made it. */
  onInstalled(index: number): void {
    this.#sink.write({ op: 'gap', after: this.#index, until: index, outcome: 'not seen by this node' })
    this.#index = index
  }

  onDenied(who: Denied, on: readonly string[], outcome: string): void {
    this.#endSecond()
    if (this.#denied++ < DENIED_MAX) this.#sink.write({ ...who, op: 'request', on, outcome })
  }

  /** Counts what was left out in the last second with refusals. */
  #endSecond(): void {
    const now = this.#clock.now()
    if (now < this.#secondEndsAtMs) return
    const lines = this.#denied - DENIED_MAX
    if (lines > 0) this.#sink.write({ op: 'gap', lines, outcome: 'refused: too many requests in a second' })
    this.#secondEndsAtMs = now + SECOND_MS
    this.#denied = 0
  }
}

/** Keys, locks and ranges, but no values. */
function describeCommand(command: ClientCommand): { readonly op: string; readonly on: readonly string[] } {
  const { op } = command
  if (op === 'auth') return { op, on: command.changes.map(({ kind, ...change }) => nameOf(kind, change)) }
  if (op === 'lease-grant' || op === 'lease-keep-alive' || op === 'lease-revoke') return { op, on: [command.lease] }
  if (op === 'purge') return { op, on: [describeRange(rangeOfKey(command.purgedKey))] }
  return { op, on: needsOf(command).map(describeNeed) }
}

function nameOf(kind: string, change: object): string {
  const { name, id, mode } = change as { readonly name?: string; readonly id?: string; readonly mode?: string }
  return `${kind} ${name ?? id ?? mode}`
}

function describeResult(result: CommandResult): { readonly outcome: string; readonly revision: number } {
  const { revision } = result
  if (result.kind === 'refused') return { outcome: result.reason, revision }
  if (result.kind === 'replayed') return { outcome: 'repeated', revision }
  return { outcome: result.kind === 'precondition-failed' ? result.kind : 'done', revision }
}
