// Tells the user of a command that saves all of `main` that the cluster's other stores are not included.
import { MAIN_STORE } from '../../api/stores.ts'
import { ClientError } from '../../client/index.ts'
import { write } from './data-io.ts'
import type { CommonOptions } from './data-options.ts'
import { printable } from './output.ts'
import type { CommandContext } from './run-command.ts'

/** Lists the store at the endpoints, followed by all other stores and shards if that is `main`. */
export async function storeNames({ client, signal }: CommandContext): Promise<string[]> {
  try {
    const { self, stores } = await client.stores.list({ signal })
    return [...new Set([self, ...stores].map(({ name }) => name))]
  } catch (error) {
    // A release without stores lacks the route.
    if (error instanceof ClientError && error.code === 'CONFLICT') return [MAIN_STORE]
    throw error
  }
}

/** Prints a warning unless the user has selected a store. Resolves with the field for the command's JSON output. */
export async function warnOfOmittedStores(
  context: CommandContext,
  { store }: CommonOptions,
  remedy: string,
): Promise<{ readonly omittedStores?: readonly string[] }> {
  if (store !== undefined) return {}
  const warn = (text: string): Promise<unknown> => write(context.io.stderr, `warning: ${printable(text)}. ${remedy}\n`)
  try {
    const [, ...omittedStores] = await storeNames(context)
    if (omittedStores.length === 0) return {}
    await warn(`only the store main was saved, not ${omittedStores.join(', ')}`)
    return { omittedStores }
  } catch (error) {
    // The data has been saved, so a failed check must not fail the command.
    if (!(error instanceof ClientError)) throw error
    await warn(`only the store main was saved, and the other stores could not be listed (${error.code})`)
    return {}
  }
}
