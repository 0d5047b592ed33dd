// Warns about the keys of `import --nested` that an application may not read as the file has them.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { ClientError, type Client } from '../../client/index.ts'
import { keyOfString } from '../../client/entries/keys.ts'
import { jsonIn } from '../../client/settings/setting-values.ts'
import { asBuffer, keyFromBytes, type KeyString } from '../../lib/bytes.ts'
import { isObject } from '../../lib/objects.ts'
import { shellQuote } from '../../platform/shell.ts'
import type { Flattening } from './import-entry.ts'
import { shownKey, storedName, type WriteRules } from './import-writer.ts'

const NAMES_MAX = 50
const CONCURRENT_READS = 100

/** Names the quoted strings among the `written` keys. */
export function quotingWarning(
  rules: WriteRules,
  { quoted }: Flattening,
  written: Pick<ReadonlySet<KeyString>, 'has'>,
): string | undefined {
  const names = quoted.map((path) => nameOf(path, rules)).filter((name) => written.has(name))
  if (names.length === 0) return undefined
  return `these strings are stored as JSON, in quotes: ${listed(names.map(shownKey), ', ')}. Settings remove the quotes, but other readers see them`
}

/** Call it before `--prune` deletes the stored objects. It ignores the keys outside `pruned`. */
export async function splittingWarning(
  client: Client,
  rules: WriteRules,
  { split }: Flattening,
  pruned: KeyString = '',
): Promise<string | undefined> {
  const objects = split
    .map((path) => ({ path, name: nameOf(path, rules) }))
    .filter(({ name }) => name !== '' && name.length <= WIRE_LIMITS.keyBytesMax && name.startsWith(pruned))
  const flags: string[] = []
  for (let at = 0; at < objects.length; at += CONCURRENT_READS) {
    const batch = objects.slice(at, at + CONCURRENT_READS)
    const found = await Promise.all(batch.map(({ name }) => holdsObject(client, name, rules)))
    flags.push(...batch.filter((_, nth) => found[nth]).map(({ path }) => `--keep-object ${shellQuote(path)}`))
  }
  if (flags.length === 0) return undefined
  return `this import splits JSON objects that were stored in one key each. A setting that takes a whole object ignores the keys below it; for such settings, pass ${listed(flags, ' ')}`
}

const nameOf = (path: string, { prefix }: WriteRules): KeyString =>
  storedName(keyFromBytes(Buffer.from(path)), prefix) ?? ''

async function holdsObject(client: Client, name: KeyString, { timeoutMs, signal }: WriteRules): Promise<boolean> {
  try {
    const entry = await client.get(keyOfString(name), { timeoutMs, signal })
    return entry !== undefined && isObject(jsonIn(asBuffer(entry.value).toString()))
  } catch (error) {
    // A grant for `shop/` does not cover the key `shop`.
    if (error instanceof ClientError && error.code === 'PERMISSION_DENIED') return false
    throw error
  }
}

const listed = (names: readonly string[], separator: string): string =>
  names.slice(0, NAMES_MAX).join(separator) + (names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '')
