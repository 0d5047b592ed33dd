// An authorization stamp precedes a group of commands. It names the account that issued each command and the auth
// revision at which the commands were authorized. Apply rejects the commands if permissions have been revoked since
// that revision. A write therefore cannot take effect with a permission whose revocation has been acknowledged,
// whichever node authorized the write.
import { DecodeError, type ByteReader, type ByteWriter } from '../lib/bytes.ts'
import { decodeList, decodeText, encodeList, encodeText, natural } from './codec/primitives.ts'
import { AUTH_STAMP_NUMBER } from './operations/types.ts'

export interface AuthStamp {
  /** The log index of the latest revocation that the authorizing node had applied. */
  readonly authRevision: number
  /** Account names. The empty string stands for anonymous clients. */
  readonly accounts: readonly string[]
  /** For each command, the index of its account in `accounts`. Empty if there is only one account. */
  readonly of: readonly number[]
}

export function encodeAuthStamp(writer: ByteWriter, { authRevision, accounts, of }: AuthStamp): void {
  writer.uint8(AUTH_STAMP_NUMBER).varint(natural(authRevision, 'an index'))
  encodeList(writer, accounts, encodeText)
  encodeList(writer, of, (_, at) => writer.varint(at))
}

/** The reader must be at the stamp's operation number. Call {@link checkAuthStamp} after decoding the commands. */
export function decodeAuthStamp(reader: ByteReader): AuthStamp {
  reader.uint8()
  const authRevision = reader.varint()
  return { authRevision, accounts: decodeList(reader, decodeText), of: decodeList(reader, () => reader.varint()) }
}

export function checkAuthStamp({ accounts, of }: AuthStamp, commands: number): void {
  const isComplete =
    accounts.length === 1 ? of.length === 0 : of.length === commands && of.every((at) => at < accounts.length)
  if (!isComplete) throw new DecodeError('a group that does not name the account of each command')
}

export const accountOf = ({ accounts, of }: AuthStamp, command: number): string => accounts[of[command] ?? 0]!
