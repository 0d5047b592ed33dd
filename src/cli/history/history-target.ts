// The key or prefix that `log`, `diff` and `revert` operate on. A name that ends with a slash is a prefix.
import type { Key } from '../../client/index.ts'
import type { KeyOptions } from '../shared/data-options.ts'
import { usageError } from '../shared/output.ts'
import { argumentBytes } from '../shared/run-command.ts'
import { prefixWords } from '../shared/suggested-command.ts'

export interface HistoryTargetOptions extends KeyOptions {
  readonly prefix?: string
}

export type HistoryCommandTarget = { readonly key: Key } | { readonly prefix: Key }

export function historyTarget(
  name: string | undefined,
  { prefix, key64 }: Pick<HistoryTargetOptions, 'prefix' | 'key64'>,
): HistoryCommandTarget {
  if (name !== undefined && prefix === undefined) {
    const key = argumentBytes(name, key64, 'KEY')
    const isPrefix = typeof key === 'string' ? key.endsWith('/') : key.at(-1) === SLASH
    return isPrefix ? { prefix: key } : { key }
  }
  if (name === undefined && prefix !== undefined) return { prefix: argumentBytes(prefix, key64, '--prefix') }
  throw usageError('specify either a KEY, which may be a prefix such as config/, or --prefix')
}

const SLASH = 0x2f

/** The words that select a prefix with a trailing slash in a suggested command. */
export const targetWords = (prefix: Buffer): string[] =>
  /^\w[\w./-]*$/.test(prefix.toString()) ? [prefix.toString()] : prefixWords(prefix)

/** The prefix that was meant if the user has omitted its trailing slash. */
export const prefixBelow = (key: Key): Buffer => Buffer.concat([Buffer.from(key), Buffer.of(SLASH)])
