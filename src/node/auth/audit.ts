// The audit log records every write in the cluster with its account, as this node applies it, and every request that
// this node denies. It never delays a request. If the sink falls behind, it records how many lines it dropped.
import type { AuthChange, Role } from '../../api/auth.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { requiredPermissions } from '../../api/required-permissions.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { accountOf } from '../../api/auth-stamp.ts'
import type { AppliedEntry } from '../driver/applier.ts'
import type { AuditSink, Clock } from '../ports.ts'
import type { JwtIdentity } from '../jwt-port.ts'
import { describePermission, describeRange } from './describe-permission.ts'

/**
 * The maximum number of denied requests that are logged per second. Without a limit, anyone could flood the log until
 * rotation deletes the earlier lines.
 */
const DENIED_MAX = 100
const SECOND_MS = 1_000

/** `token` is the token id, even if the token is invalid. */
export interface AuditedCaller {
  readonly account: string
  readonly token: string | undefined
  readonly address: string | undefined
}

export class AuditLog {
  readonly #sink: AuditSink
  readonly #clock: Pick<Clock, 'now'>
  #index: number
  #secondEndsAtMs = -Infinity
  #denied = 0
  /** The roles before the next command. The state has only those after the whole entry. */
  #roles = new Map<string, Role | null>()

  /** `index` is the last applied log index. */
  constructor(sink: AuditSink, clock: Pick<Clock, 'now'>, index: number) {
    this.#sink = sink
    this.#clock = clock
    this.#index = index
  }

  onApplied({ id, batch, results }: AppliedEntry): void {
    this.#index = id.index
    if (this.#denied > DENIED_MAX) this.#endSecond()
    batch?.groups.forEach(({ tag, authStamp, commands }, group) => {
      // Skip commands that the leader issued itself, such as expiry.
      if (tag.number === 0) return
      commands.forEach((command, at) => {
        const result = results[group]![at]!
        // The submitting node will retry this command.
        if (result.kind === 'refused' && result.reason === 'unchecked') return
        const account = authStamp === undefined ? '' : accountOf(authStamp, at)
        const ending = describeResult(result)
        const roles = command.op === 'auth' && ending.outcome === 'done' ? this.#changeRoles(command.changes) : []
        this.#sink.write({
          index: id.index,
          account,
          ...describeCommand(command as ClientCommand),
          ...(roles.length > 0 && { roles }),
          ...ending,
        })
      })
    })
  }

  /** Call it between entries, whenever the roles may have changed. */
  onRoles(roles: ReadonlyMap<string, Role>): void {
    this.#roles = new Map(roles)
  }

  /** Returns each role before and after its change. It is null if it does not exist. */
  #changeRoles(changes: readonly AuthChange[]): object[] {
    return changes.flatMap((change) => {
      if (change.kind !== 'role') return []
      const { name, role } = change
      const old = this.#roles.get(name)
      this.#roles.set(name, role)
      return { name, old: old ?? null, new: role }
    })
  }

  /** Records a gap: the state up to `index` arrived in a snapshot, so this node never saw the commands. */
  onInstalled(index: number): void {
    this.#sink.write({ op: 'gap', after: this.#index, until: index, outcome: 'not seen by this node' })
    this.#index = index
  }

  /** Links a JWT's ID to its bearer, because several identities may share an account. */
  onLogin(who: AuditedCaller, identity: JwtIdentity): void {
    this.#sink.write({ ...who, op: 'login', ...identity, outcome: 'done' })
  }

  onDenied(who: AuditedCaller, on: readonly string[], outcome: string): void {
    this.#endSecond()
    if (this.#denied++ < DENIED_MAX) this.#sink.write({ ...who, op: 'request', on, outcome })
  }

  /** Starts a new one-second window if one is due, and logs how many lines the previous window suppressed. */
  #endSecond(): void {
    const now = this.#clock.now()
    if (now < this.#secondEndsAtMs) return
    const lines = this.#denied - DENIED_MAX
    if (lines > 0) this.#sink.write({ op: 'gap', lines, outcome: 'refused: too many requests in a second' })
    this.#secondEndsAtMs = now + SECOND_MS
    this.#denied = 0
  }
}

/** Names the keys, locks and ranges of a command. Values are never logged. */
function describeCommand(command: ClientCommand): {
  readonly op: string
  readonly on: readonly string[]
  readonly actions?: readonly string[]
} {
  const { op } = command
  if (op === 'auth')
    return {
      op,
      on: command.changes.map(({ kind, ...change }) => nameOf(kind, change)),
      actions: command.changes.map(actionOf),
    }
  if (op === 'lease-grant' || op === 'lease-keep-alive' || op === 'lease-claim' || op === 'lease-revoke')
    return { op, on: [command.lease] }
  if (op === 'catalog') {
    const { stores, version } = command.catalog
    const changed = stores.filter((store) => store.version === version)
    return { op, on: changed.map(({ name, phase, machines }) => `${name} ${phase} on ${machines.join(',')}`) }
  }
  if (op === 'purge') return { op, on: [describeRange(rangeOfKey(command.purgedKey))] }
  return { op, on: requiredPermissions(command).map(describePermission) }
}

function nameOf(kind: string, change: object): string {
  const { name, id, mode } = change as { readonly name?: string; readonly id?: string; readonly mode?: string }
  return `${kind} ${name ?? id ?? mode}`
}

function actionOf(change: AuthChange): string {
  if (change.kind === 'token') return change.token === null ? 'revoke' : 'create'
  if (change.kind === 'mode') return 'set'
  return (change.kind === 'role' ? change.role : change.account) === null ? 'remove' : 'set'
}

function describeResult(result: CommandResult): { readonly outcome: string; readonly revision: number } {
  const { revision } = result
  if (result.kind === 'refused') return { outcome: result.reason, revision }
  if (result.kind === 'replayed') return { outcome: 'repeated', revision }
  return { outcome: result.kind === 'precondition-failed' ? result.kind : 'done', revision }
}
