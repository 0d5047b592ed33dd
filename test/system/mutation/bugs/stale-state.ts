// Bugs caused by stale state, which appear only the second time: in a later term, after a snapshot, with a reused name,
// or with a late response.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const STALE_STATE_BUGS: readonly Bug[] = [
  {
    id: 'M37',
    what: 'who answered before one order counts as alive for the next, although it has died since',
    patches: [src('node/members/liveness-probe.ts', '    this.#round = undefined\n    return {', '    return {')],
    suites: ['test/node/reelection.test.ts'],
  },
  {
    id: 'M38',
    what: 'after each check of the quorum the leader knows of nobody who could take over',
    patches: [
      src('raft/progress.ts', 'return this.silentTicks <= this.#limits.electionTimeoutTicks', 'return this.isHeard'),
    ],
    suites: ['test/node/leadership-transfer.test.ts'],
  },
  {
    id: 'S9',
    what: 'a received state forgets that the one before it was wrong, so that a broken disk gets one state after another',
    patches: [
      src(
        'storage/state-db/state-storage.ts',
        'receivedIndex: index,\n        distrusted: earlier,',
        'receivedIndex: index,\n        distrusted: earlier && undefined,',
      ),
    ],
    suites: ['test/storage/state-db/repeated-corruption.test.ts'],
    beyondSimulation: 'its nodes are not given another state for a wrong one',
  },
  {
    id: 'A24',
    what: 'a revocation that comes with a received state ends no watch, which then tells what it missed',
    patches: [
      src(
        'node/services.ts',
        'this.#authChanges = this.#view.auth.changes\n    this.onAuthChange()',
        'this.#authChanges = this.#view.auth.changes',
      ),
    ],
    suites: ['test/node/received-state.test.ts'],
    beyondSimulation: 'it has no accounts',
  },
  {
    id: 'A25',
    what: 'an account that is made again has the tokens of the one that was removed',
    patches: [src('kv/tables/auth-table.ts', '!accounts.has(account) || (expiresAtMs', '(expiresAtMs')],
    suites: ['test/kv/recreated-accounts.test.ts'],
    beyondSimulation: 'it has no accounts',
  },
  {
    id: 'H13',
    what: 'a client counts its lease from the late answer to a keep-alive, and works on after the store has ended it',
    patches: [
      src(
        'client/features/lease.ts',
        'Math.max(this.#expiresMs, sentAtMs + result.ttlMs * 0.9)',
        'Math.max(this.#expiresMs, clock.now() + result.ttlMs * 0.9)',
      ),
    ],
    suites: ['test/client/remaining-time.test.ts'],
  },
]
