// The administrator that needs no other one: the first, and the one for the day when no administrator's token is left.
import { ADMIN_ROLE } from '../../api/auth.ts'
import type { AuthChange } from '../../api/auth.ts'
import { SECURITY_VERSION } from '../../api/cluster-version.ts'
import type { AuthCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { REFUSALS } from '../../api/refusals.ts'
import { initialMeta } from '../../kv/index.ts'
import type { AuthState, CoordinationState, KvMeta } from '../../kv/index.ts'
import type { NodeOptions } from '../node-options.ts'
import type { Logger } from '../ports.ts'
import type { Writes } from '../writes/writes.ts'

const NAME = 'admin'
const TIMEOUT_MS = 5_000

export const administrator = (hash: string, note: string, createdAtMs: number): AuthChange[] => [
  { kind: 'account', name: NAME, account: { roles: [ADMIN_ROLE] } },
  { kind: 'token', id: hash.slice(0, 16), token: { account: NAME, hash, note, createdAtMs, ttlMs: 0 } },
]

interface Store {
  readonly auth: AuthState
  readonly coordination: Pick<CoordinationState, 'leaseCount' | 'sessionCount'>
  readonly store: { readonly meta: KvMeta }
}

/** The administrator of a new store, with a token that the operator has chosen. */
export class FirstAdministrator {
  readonly #hash: string
  readonly #upgrade: NodeOptions['upgrade']
  readonly #logger: Logger
  readonly #store: Store
  #hasChecked = false

  constructor(hash: string, { upgrade }: Pick<NodeOptions, 'upgrade'>, logger: Logger, store: Store) {
    this.#hash = hash
    this.#upgrade = upgrade
    this.#logger = logger
    this.#store = store
  }

  /** Until the account is made, nobody may use a new store: not even for a moment may it be open to all. */
  get isAwaited(): boolean {
    if (this.#store.auth.accounts.size > 0 || !this.#isUnused) return false
    const { mode, foundedVersion = 1 } = this.#upgrade ?? {}
    // Otherwise somebody must finish the upgrade first.
    return this.#canBeMade || mode === 'auto' || foundedVersion >= SECURITY_VERSION
  }

  /** On the leader, again and again. Of two accounts that are proposed, the state machine refuses the second. */
  check(propose: (command: AuthCommand) => void): void {
    const { accounts, tokens } = this.#store.auth
    if (accounts.size > 0) {
      if (!this.#hasChecked && [...tokens.values()].every(({ hash }) => hash !== this.#hash))
        this.#logger.warn({}, NOT_USED)
      this.#hasChecked = true
    } else if (this.#canBeMade) {
      const mode: AuthChange = { kind: 'mode', mode: this.#isUnused ? 'enforce' : 'permissive' }
      propose({
        op: 'auth',
        isFirst: true,
        changes: [...administrator(this.#hash, 'from --admin-token-file', 0), mode],
      })
    }
  }

  get #canBeMade(): boolean {
    return this.#store.store.meta.clusterVersion >= SECURITY_VERSION
  }

  /** Also no lock was ever taken: a store without keys may be in use. */
  get #isUnused(): boolean {
    const { coordination, store } = this.#store
    const { revision, lastToken } = store.meta
    return revision <= FIRST_REVISION && lastToken === 0 && coordination.leaseCount + coordination.sessionCount === 0
  }
}

const FIRST_REVISION = initialMeta().revision

const NOT_USED =
  'the token in --admin-token-file is not valid: it makes the first account only, and there are accounts already. ' +
  'If no administrator is left, run quorate auth rescue'

/** Ordered by somebody who has the secret of the nodes, and could do everything anyway. */
export function rescue(writes: Pick<Writes, 'submit'>, hash: string, createdAtMs: number): Promise<void> {
  const command: AuthCommand = { op: 'auth', isFirst: false, changes: administrator(hash, 'rescue', createdAtMs) }
  return new Promise((resolve, reject) => {
    const author = { account: '', refusal: () => undefined }
    writes.submit(
      command,
      TIMEOUT_MS,
      (outcome) => {
        if (outcome instanceof QuorateError) reject(outcome)
        else if (outcome.kind === 'refused')
          reject(new QuorateError(REFUSALS[outcome.reason].code, REFUSALS[outcome.reason].detail))
        else resolve()
      },
      author,
    )
  })
}
