// Applies a change of accounts to every shard of a store. Shards share no log, so it can succeed on only some of them.
import { ClientError } from '../../client/index.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'

interface Named {
  readonly name: string
}

/**
 * Calls `apply` for all shards. If it fails for all and `applied` is empty, the error is rethrown. `applied` lists the
 * shards that already have the change.
 */
export async function applyToAll<S extends Named>(
  shards: readonly S[],
  apply: (shard: S) => Promise<unknown>,
  { applied = [], remedy }: { readonly applied?: readonly Named[]; readonly remedy: string },
): Promise<void> {
  const results = await Promise.allSettled(shards.map(apply))
  const failures = results.flatMap((result, at) =>
    result.status === 'rejected' ? [{ name: shards[at]!.name, error: result.reason as Error }] : [],
  )
  if (failures.length === 0) return
  const done = [...applied, ...shards].map(({ name }) => name).filter((name) => failures.every((f) => f.name !== name))
  if (done.length === 0)
    throw (failures.find(({ error }) => error instanceof ClientError && error.outcome === 'unknown') ?? failures[0]!)
      .error
  const rest = failures.map(({ name, error }) => `${name} (${error.message})`).join(', ')
  const message = `the change was applied to ${done.join(', ')}, but failed for ${rest}; ${remedy}`
  throw new CommandFailure('PARTIALLY_APPLIED', EXIT.notApplied, message)
}
