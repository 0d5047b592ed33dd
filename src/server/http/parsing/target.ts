// Parses a request target into a route and a key, lease id or name. Keys and names are arbitrary bytes, so this file
// does its own percent-decoding: `decodeURIComponent` rejects invalid UTF-8, and URL parsers remove `.` and `..`
// segments.
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { LeaseId } from '../../../api/commands.ts'
import { fromBase64url, keyFromBytes, type KeyString } from '../../../lib/bytes.ts'
import { LEASE_ID_FORM, isLeaseId, isMemberName } from '../../../lib/identifiers.ts'

const SLASH = 0x2f
const PERCENT = 0x25

const KEY_PREFIX = '/v1/kv/'
const KEY64_PREFIX = '/v1/kv64/'
const LEASE_PREFIX = '/v1/leases/'
const KEEP_ALIVE_SUFFIX = '/keepalive'
const LOCK_PREFIX = '/v1/locks/'
const ELECTION_PREFIX = '/v1/elections/'
const MEMBER_PREFIX = '/v1/members/'
const STORE_PREFIX = '/v1/stores/'
const UI_PREFIX = '/ui/'
const GATEWAY_PREFIXES = ['/v3/', '/v3beta/']

export const KEY_ROUTE = '/v1/kv/{key}'
/** The route of a target that matches no endpoint. */
export const UNKNOWN_ROUTE = '/_'

interface PathParameter {
  readonly prefix: string
  readonly description: string
  /** Decodes and validates the parameter. `route` is the declared path. */
  readonly read: (target: string, route: string) => string
  /** Returns the end of the path that follows the parameter, such as `/move`. By default there is none. */
  readonly actionOf?: (path: string, known: ReadonlyMap<string, string>) => string
}

const encoded = (bytesMax: number): string => `1 to ${bytesMax} bytes, percent-encoded except for slashes`

/** The path prefixes that a parameter follows. */
const PATH_PARAMETERS: readonly PathParameter[] = [
  { prefix: KEY_PREFIX, description: encoded(WIRE_LIMITS.keyBytesMax), read: keyOf },
  { prefix: LOCK_PREFIX, description: encoded(WIRE_LIMITS.lockNameBytesMax), read: nameOf },
  { prefix: ELECTION_PREFIX, description: encoded(WIRE_LIMITS.lockNameBytesMax), read: nameOf },
  {
    prefix: LEASE_PREFIX,
    description: '16 lowercase hexadecimal digits',
    read: leaseOf,
    actionOf: (path) => (path.endsWith(KEEP_ALIVE_SUFFIX) ? KEEP_ALIVE_SUFFIX : ''),
  },
  {
    prefix: MEMBER_PREFIX,
    description: 'The name of a member or, for names, several separated by commas',
    read: membersOf,
    actionOf(path, known) {
      const end = path.lastIndexOf('/')
      return end >= MEMBER_PREFIX.length || known.has(`${MEMBER_PREFIX}_${path.slice(end)}`) ? path.slice(end) : ''
    },
  },
  {
    prefix: STORE_PREFIX,
    description: 'The name of a store, or of one shard, such as events.3',
    read: (target) => decodePercent(pathOf(originForm(target)).slice(STORE_PREFIX.length).split('/')[0]!),
    actionOf: (path) => path.slice(STORE_PREFIX.length).replace(/^[^/]*/, ''),
  },
  { prefix: UI_PREFIX, description: 'A file', read: (target) => pathOf(originForm(target)).slice(UI_PREFIX.length) },
]

export const pathParameterOf = (path: string): PathParameter | undefined =>
  PATH_PARAMETERS.find(({ prefix }) => path.startsWith(prefix))

/** Matches a leading `http://host:port`. Clients send this form to proxies, and servers must accept it. */
const ABSOLUTE_FORM = /^[a-z][a-z0-9+.-]*:\/\/([^/?#]*)/i

/** Returns the `host:port` of a target in absolute form, or undefined for any other target. */
export const authorityOf = (target: string): string | undefined =>
  target.charCodeAt(0) === SLASH ? undefined : ABSOLUTE_FORM.exec(target)?.[1]

function originForm(target: string): string {
  if (target.charCodeAt(0) === SLASH) return target
  const absolute = ABSOLUTE_FORM.exec(target)
  if (absolute === null) return target
  const rest = target.slice(absolute[0].length)
  return rest.charCodeAt(0) === SLASH ? rest : `/${rest}`
}

/** Returns the path of a target with `_` in place of its parameter. The keys of `known` are the routes in that form. */
export function maskedPath(target: string, known: ReadonlyMap<string, string>): string {
  const origin = originForm(target)
  if (origin.startsWith(KEY_PREFIX) || origin.startsWith(KEY64_PREFIX)) return '/v1/kv/_'
  const path = pathOf(origin)
  if (gatewayPathOf(path) !== undefined) return '/v3/_'
  const parameter = pathParameterOf(path)
  return parameter === undefined ? path : `${parameter.prefix}_${parameter.actionOf?.(path, known) ?? ''}`
}

/** Returns the part of the path after `/v3/` or `/v3beta/`, or undefined for any other target. */
export function gatewayPathOf(target: string): string | undefined {
  const path = pathOf(originForm(target))
  const prefix = GATEWAY_PREFIXES.find((one) => path.startsWith(one))
  return prefix === undefined ? undefined : path.slice(prefix.length)
}

function pathOf(origin: string): string {
  const question = origin.indexOf('?')
  return question === -1 ? origin : origin.slice(0, question)
}

/** Returns the part after the first `?`, or undefined if there is none. */
export function queryOf(target: string): string | undefined {
  const question = target.indexOf('?')
  return question === -1 ? undefined : target.slice(question + 1)
}

/** Extracts the key from a target. Throws a QuorateError if the key is invalid. */
export function keyOf(target: string): KeyString {
  const origin = originForm(target)
  const question = origin.indexOf('?')
  const end = question === -1 ? origin.length : question
  const key = origin.startsWith(KEY64_PREFIX)
    ? decodeBase64url(origin.slice(KEY64_PREFIX.length, end))
    : decodePercent(origin.slice(KEY_PREFIX.length, end))
  if (key.length === 0) throw new QuorateError('KEY_REQUIRED', 'The key is missing at the end of the path.')
  if (key.length > WIRE_LIMITS.keyBytesMax)
    throw new QuorateError(
      'KEY_TOO_LONG',
      `The key is ${key.length} bytes long; the limit is ${WIRE_LIMITS.keyBytesMax}.`,
    )
  return key
}

/** Extracts the lock or election name from a target. */
export function nameOf(target: string): KeyString {
  const path = pathOf(originForm(target))
  const prefix = path.startsWith(LOCK_PREFIX) ? LOCK_PREFIX : ELECTION_PREFIX
  const name = decodePercent(path.slice(prefix.length))
  if (name.length === 0) throw new QuorateError('BAD_REQUEST', 'The name is missing at the end of the path.')
  if (name.length > WIRE_LIMITS.lockNameBytesMax)
    throw new QuorateError(
      'BAD_REQUEST',
      `The name is ${name.length} bytes long; the limit is ${WIRE_LIMITS.lockNameBytesMax}.`,
    )
  return name
}

/** Extracts the member names from a target: the part between `/v1/members/` and the action, if there is one. */
function membersOf(target: string, route: string): string {
  const path = pathOf(originForm(target))
  const text = decodePercent(path.slice(MEMBER_PREFIX.length, route.endsWith('}') ? undefined : path.lastIndexOf('/')))
  if (memberNamesIn(text).length === 1 || route.includes('{names}')) return text
  throw new QuorateError(
    'BAD_PARAMETER',
    'This request accepts only one member. Send a separate request for each member.',
  )
}

/** Parses a comma-separated list of member names. */
export function memberNamesIn(text: string): readonly string[] {
  const names = text.split(',')
  if (names.every(isMemberName)) return names
  throw new QuorateError('BAD_PARAMETER', 'Specify member names separated by commas, such as n4,n5.')
}

/** Extracts the lease id from a target. */
export function leaseOf(target: string): LeaseId {
  const path = pathOf(originForm(target)).slice(LEASE_PREFIX.length)
  const id = path.endsWith(KEEP_ALIVE_SUFFIX) ? path.slice(0, -KEEP_ALIVE_SUFFIX.length) : path
  if (!isLeaseId(id)) throw new QuorateError('BAD_REQUEST', `The path must contain ${LEASE_ID_FORM}.`)
  return id
}

function decodeBase64url(text: string): KeyString {
  const bytes = fromBase64url(text)
  if (bytes === undefined)
    throw new QuorateError(
      'BAD_REQUEST',
      'The key must be canonical base64url without padding: only letters, digits, - and _, and no unused bits at the end.',
    )
  return keyFromBytes(bytes)
}

/**
 * Decodes percent escapes into a string with one code unit per byte. Node's parser rejects raw bytes above 0x7f, but
 * such a byte would already be a single code unit and needs no conversion.
 */
function decodePercent(text: string): KeyString {
  let isPlain = true
  for (let i = 0; i < text.length && isPlain; i++) {
    const unit = text.charCodeAt(i)
    isPlain = unit !== PERCENT && unit <= 0xff
  }
  return isPlain ? text : decodeEscapes(text)
}

function decodeEscapes(text: string): KeyString {
  const bytes = Buffer.allocUnsafe(text.length)
  let length = 0
  for (let i = 0; i < text.length; i++) {
    let byte = text.charCodeAt(i)
    if (byte > 0xff)
      throw new QuorateError('BAD_REQUEST', 'The request target contains a character above U+00FF; percent-encode it.')
    if (byte === PERCENT) {
      byte = hexDigit(text.charCodeAt(i + 1)) * 16 + hexDigit(text.charCodeAt(i + 2))
      if (Number.isNaN(byte))
        throw new QuorateError(
          'BAD_REQUEST',
          `Two hexadecimal digits must follow the % at byte ${i} of the key or name.`,
        )
      i += 2
    }
    bytes[length++] = byte
  }
  return keyFromBytes(bytes.subarray(0, length))
}

function hexDigit(unit: number): number {
  if (unit >= 0x30 && unit <= 0x39) return unit - 0x30
  const letter = unit | 0x20
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : Number.NaN
}
