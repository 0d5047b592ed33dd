// Results contain placeholders where they lack data. This module recognizes those that are passed back as data.
import { microtask } from '../../lib/microtask.ts'
import { warnOfMisuse } from '../errors/misuse.ts'

/** A string has no identity, so an empty one is a placeholder only directly after `OMITTED_VALUE` was decoded. */
let wasJustDecoded = false

/** The value of every entry that was read with `keysOnly`. */
export const OMITTED_VALUE: Buffer = Object.defineProperties(Buffer.alloc(0), {
  // Transferring the real buffer to a worker would detach it for all of these entries.
  buffer: { get: () => new ArrayBuffer(0) },
  toString: {
    value(): string {
      if (!wasJustDecoded) microtask(() => (wasJustDecoded = false))
      wasJustDecoded = true
      return ''
    },
  },
})

/** Marks entries that were read with `keysOnly`. */
export function omitValues(entries: readonly { value: Uint8Array }[]): void {
  for (const entry of entries) entry.value = OMITTED_VALUE
}

export function checkEmptyValue(value: string | Uint8Array): void {
  if (value === OMITTED_VALUE || (value === '' && wasJustDecoded)) warnOfMisuse('OMITTED_VALUE')
}

const REPLACEMENT = '\ufffd'
const LOSSY_TEXTS_MAX = 256
/** The most recent texts of keys that are not valid UTF-8, as a ring buffer. */
const lossyTexts: string[] = []
let lossyCount = 0

/** Records the text of a key that was given as bytes. */
export function noteKeyText(text: string, bytes: Buffer): void {
  if (text.includes(REPLACEMENT) && !bytes.includes(REPLACEMENT)) lossyTexts[lossyCount++ % LOSSY_TEXTS_MAX] = text
}

export function checkKeyText(key: string): void {
  if (key.includes(REPLACEMENT) && lossyTexts.some((text) => key.includes(text))) warnOfMisuse('LOSSY_KEY')
}
