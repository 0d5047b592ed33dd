// Parses the change metadata of a write: `client` (the author) and `note` (the reason).
import { QuorateError } from '../../api/errors.ts'
import { checkRemark } from '../../api/origin.ts'
import type { Remark } from '../../api/origin.ts'
import { DecodeError } from '../../lib/bytes.ts'
import type { JsonObject } from './json-object.ts'
import type { QueryParameters } from './query.ts'

export const REMARK_PARAMETERS = ['note', 'client']
const BYTES_MAX = 1_024

/** Returns the field to spread into the command. */
export function remarkOf(parameters: QueryParameters): { readonly remark?: Remark } {
  const remark = checked(parameters.get('client') ?? '', parameters.get('note') ?? '')
  return remark === undefined ? {} : { remark }
}

export const remarkIn = (document: JsonObject): Remark | undefined =>
  checked(document.text('client', BYTES_MAX) ?? '', document.text('note', BYTES_MAX) ?? '')

function checked(client: string, note: string): Remark | undefined {
  if (client === '' && note === '') return undefined
  const remark = { client, note }
  try {
    checkRemark(remark)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_PARAMETER', `Invalid parameter: ${error.message}.`)
  }
  return remark
}
