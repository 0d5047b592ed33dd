// Scopes a client's writes to its account, and hides the parts of the results that the client may not see.
import type { ClientCommand, DedupId } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { reading } from '../../api/required-permissions.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { Hasher64, hashToHex } from '../../lib/hash.ts'
import type { WriteAuthor } from '../writes/pending-write.ts'
import type { GuardedClient } from './guarded-client.ts'

/**
 * Mixes the account into the fingerprint, so that another account cannot use the same Idempotency-Key to obtain the
 * stored result.
 */
export function scopedToAccount<C extends ClientCommand>({ account }: WriteAuthor, command: C): C {
  const dedup: DedupId | undefined = 'dedup' in command ? command.dedup : undefined
  if (dedup?.kind !== 'key' || account === '') return command
  const fingerprint = hashToHex(new Hasher64().bytes(Buffer.from(`${account} ${dedup.fingerprint}`)).finish())
  return { ...command, dedup: { ...dedup, fingerprint } }
}

/** Hides the current revision in a failed precondition unless the client may read the key. */
export function redactResult(
  client: GuardedClient,
  command: ClientCommand,
  outcome: CommandResult | QuorateError,
): CommandResult | QuorateError {
  if (outcome instanceof QuorateError || !('key' in command)) return outcome
  const { kind } = outcome.kind === 'replayed' ? outcome.result : outcome
  if (kind !== 'precondition-failed') return outcome
  const isReader = client.rejectionOf([reading(rangeOfKey(command.key))]) === undefined
  return isReader ? outcome : new QuorateError('PRECONDITION_FAILED', 'The condition is not met.')
}
