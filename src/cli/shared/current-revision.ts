// Finds the store's revision for a command that works on a range.
import type { CallOptions, Client, Key } from '../../client/index.ts'

/** It lists only the first possible key, so it needs no further permission, and has no expired keys to skip. */
export async function currentRevision(client: Client, from: Key, options: CallOptions): Promise<number> {
  const to = Buffer.concat([Buffer.from(from), Buffer.of(0)])
  return (await client.page({ from, to, keysOnly: true, ...options })).revision
}
