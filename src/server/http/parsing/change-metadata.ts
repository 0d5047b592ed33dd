// Parses the change metadata of a write: `client` (the author) and `note` (the reason).
import { QuorateError } from '../../../api/errors.ts'
import { checkAnnotation, type ChangeAnnotation } from '../../../api/change-metadata.ts'
import { DecodeError } from '../../../lib/bytes.ts'
import type { JsonObjectReader } from './json-object.ts'
import type { QueryParameters } from './query.ts'

const BYTES_MAX = 1_024

/** Returns the field to spread into the command. */
export function changeMetadataOf(parameters: QueryParameters): { readonly annotation?: ChangeAnnotation } {
  const annotation = checked(parameters.get('client') ?? '', parameters.get('note') ?? '')
  return annotation === undefined ? {} : { annotation }
}

export const changeMetadataIn = (document: JsonObjectReader): ChangeAnnotation | undefined =>
  checked(document.text('client', BYTES_MAX) ?? '', document.text('note', BYTES_MAX) ?? '')

function checked(client: string, note: string): ChangeAnnotation | undefined {
  if (client === '' && note === '') return undefined
  const annotation = { client, note }
  try {
    checkAnnotation(annotation)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_PARAMETER', `Invalid parameter: ${error.message}.`)
  }
  return annotation
}
