// Bugs caused by stale state, which appear only the second time: in a later term, after a snapshot, with a reused name,
// or with a late response.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const STALE_STATE_BUGS: readonly Bug[] = [
  {
    id: 'M37',
    what: 'a response to one liveness probe also counts for the next, although the member has died',
    patches: [src('node/members/liveness-probe.ts', '    this.#round = undefined\n    return {', '    return {')],
    suites: ['test/node/reelection.test.ts'],
  },
  {
    id: 'M38',
    what: 'after each quorum check, the leader finds no transfer target',
    patches: [src('raft/progress.ts', 'return this.silentTicks <= timeoutTicks', 'return this.isHeard')],
    suites: ['test/node/leadership-transfer.slow.test.ts'],
  },
  {
    id: 'S9',
    what: 'installing a snapshot clears the distrust record, so a faulty disk is repaired indefinitely',
    patches: [
      src(
        'storage/state-db/state-storage.ts',
        'receivedIndex: index,\n        distrusted: earlier,',
        'receivedIndex: index,\n        distrusted: earlier && undefined,',
      ),
    ],
    suites: ['test/storage/state-db/repeated-corruption.quick.test.ts'],
    beyondSimulation: 'it does not repair incorrect states',
  },
  {
    id: 'A24',
    what: 'a revocation in an installed snapshot closes no watch, which then delivers the missed events',
    patches: [
      src(
        'node/services.ts',
        'this.audit?.onRoles(this.#view.auth.roles)\n    this.onAuthChange()',
        'this.audit?.onRoles(this.#view.auth.roles)',
      ),
    ],
    suites: ['test/node/received-state.test.ts'],
    beyondSimulation: 'it has no accounts',
  },
  {
    id: 'A25',
    what: 'a recreated account inherits the tokens of the removed one',
    patches: [src('kv/tables/auth-table.ts', '!accounts.has(account) || (expiresAtMs', '(expiresAtMs')],
    suites: ['test/kv/recreated-accounts.test.ts'],
    beyondSimulation: 'it has no accounts',
  },
  {
    id: 'H13',
    what: 'a client measures its lease from a late keepalive response, and continues after it has expired',
    patches: [
      src(
        'client/coordination/lease-renewal.ts',
        'Math.max(term.renewedAtMs, renewal.sentAtMs)',
        'Math.max(term.renewedAtMs, nowMs)',
      ),
    ],
    suites: ['test/client/remaining-time.quick.test.ts'],
  },
]
