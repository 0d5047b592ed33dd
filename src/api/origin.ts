// Change metadata records when a change was made, by whom and why. A client can annotate a write with its name and a
// note. The annotation is encoded before the command.
import { DecodeError } from '../lib/bytes.ts'
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { decodeText, encodeText } from './elements.ts'
import { REMARK_NUMBER } from './operation.ts'

/** The metadata that a client supplies with a write. */
export interface Remark {
  /**
   * The client's name, such as `ada@laptop`, or ''. It is not verified, and is dropped if the client has an account.
   */
  readonly client: string
  /** The reason for the change, or ''. */
  readonly note: string
}

/** The metadata stored with a change. Changes made before cluster version 5 have none. */
export interface Origin extends Remark {
  /** The leader's wall-clock time in Unix milliseconds. */
  readonly atMs: number
  /** Empty for anonymous clients and for changes that the store makes itself. */
  readonly account: string
}

/** Maximum lengths, in Unicode code points. */
export const REMARK_LIMITS = { client: 100, note: 200 } as const

export function encodeRemark(writer: ByteWriter, { client, note }: Remark): void {
  writer.uint8(REMARK_NUMBER)
  encodeText(writer, client)
  encodeText(writer, note)
}

/** The caller has already consumed the annotation's operation number. */
export function decodeRemark(reader: ByteReader): Remark {
  const remark = { client: decodeText(reader), note: decodeText(reader) }
  if (remark.client === '' && remark.note === '') throw new DecodeError('an empty remark')
  return remark
}

/** Throws a DecodeError whose message is safe to send to the client. */
export function checkRemark(remark: Remark): void {
  for (const name of ['client', 'note'] as const) {
    const text = remark[name]
    const max = REMARK_LIMITS[name]
    // Counts code points, so a character with combining marks counts more than once.
    const length = Array.from(text).length
    if (length > max) throw new DecodeError(`the ${name} has ${length} characters; the limit is ${max}`)
    if (/\p{Cc}/u.test(text)) throw new DecodeError(`the ${name} has control characters, such as line breaks`)
  }
}
