// Implements the `contains` parameter, which searches key names.
import { QuorateError } from '../../../api/errors.ts'
import { keyToBytes, type KeyString } from '../../../lib/bytes.ts'

const ASCII = /^[\0-\x7f]*$/

const textOf = (key: KeyString): string => (ASCII.test(key) ? key : keyToBytes(key).toString()).toLowerCase()

/** Returns a predicate that matches keys containing every word of `text`, in any order and ignoring case. */
export function wordMatcher(text: KeyString): (key: KeyString) => boolean {
  const words = textOf(text).split(/\s+/).filter(Boolean)
  if (words.length === 0) throw new QuorateError('BAD_PARAMETER', 'The parameter contains must not be blank.')
  return (key) => {
    const name = textOf(key)
    return words.every((word) => name.includes(word))
  }
}
