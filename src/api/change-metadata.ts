// Change metadata records when a change was made, by whom and why. A client can annotate a write with its name and a
// note. The annotation is encoded before the command.
import { DecodeError } from '../lib/bytes.ts'

/** The metadata that a client supplies with a write. */
export interface ChangeAnnotation {
  /**
   * The client's name, such as `ada@laptop`, or ''. It is not verified, and is dropped if the client has an account.
   */
  readonly client: string
  /** The reason for the change, or ''. */
  readonly note: string
}

/** The metadata stored with a change. Changes made before cluster version 5 have none. */
export interface ChangeMetadata extends ChangeAnnotation {
  /** The leader's wall-clock time in Unix milliseconds. */
  readonly atMs: number
  /** Empty for anonymous clients and for changes that the store makes itself. */
  readonly account: string
}

/** Maximum lengths, in Unicode code points. */
export const ANNOTATION_LIMITS = { client: 100, note: 200 } as const

/** Throws a DecodeError whose message is safe to send to the client. */
export function checkAnnotation(annotation: ChangeAnnotation): void {
  for (const name of ['client', 'note'] as const) {
    const text = annotation[name]
    const max = ANNOTATION_LIMITS[name]
    // Counts code points, so a character with combining marks counts more than once.
    const length = Array.from(text).length
    if (length > max) throw new DecodeError(`the ${name} has ${length} characters; the limit is ${max}`)
    if (/\p{Cc}/u.test(text)) throw new DecodeError(`the ${name} has control characters, such as line breaks`)
  }
}
