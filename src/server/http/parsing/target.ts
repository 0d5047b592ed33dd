// Parses a request target into a route and a key, lease id or name. Keys and names are arbitrary bytes, so this file
// does its own percent-decoding: `decodeURIComponent` rejects invalid UTF-8, and URL parsers remove `.` and `..`
// segments.
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import {
  ALLOW,
  ELECTION_PREFIX,
  ELECTION_ROUTE,
  GATEWAY_PREFIXES,
  GATEWAY_ROUTE,
  KEEP_ALIVE_ROUTE,
  KEEP_ALIVE_SUFFIX,
  KEY64_PREFIX,
  KEY_PREFIX,
  KEY_ROUTE,
  LEASE_PREFIX,
  LEASE_ROUTE,
  LOCK_PREFIX,
  LOCK_ROUTE,
  MEMBER_PREFIX,
  MEMBERS_ROUTE,
  PAGE_PREFIX,
  PAGE_ROUTE,
  STORE_PREFIX,
  STORE_ROUTE,
} from '../../../api/routes.ts'
import type { LeaseId } from '../../../api/commands.ts'
import { fromBase64url, keyFromBytes, type KeyString } from '../../../lib/bytes.ts'

const SLASH = 0x2f
const PERCENT = 0x25

/** An internal path that matches no route. */
const UNKNOWN_ROUTE = '/_'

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

/**
 * Returns the internal path for the router. It contains no keys, names or ids, so the router cannot misinterpret them.
 */
export function routeOf(target: string): string {
  const origin = originForm(target)
  if (origin.startsWith(KEY_PREFIX) || origin.startsWith(KEY64_PREFIX)) return KEY_ROUTE
  const path = pathOf(origin)
  if (path.startsWith(LOCK_PREFIX)) return LOCK_ROUTE
  if (path.startsWith(ELECTION_PREFIX)) return ELECTION_ROUTE
  if (path.startsWith(LEASE_PREFIX)) return path.endsWith(KEEP_ALIVE_SUFFIX) ? KEEP_ALIVE_ROUTE : LEASE_ROUTE
  if (path.startsWith(PAGE_PREFIX)) return PAGE_ROUTE
  if (gatewayPathOf(path) !== undefined) return GATEWAY_ROUTE
  const route = path.startsWith(MEMBER_PREFIX)
    ? memberRoute(path)
    : path.startsWith(STORE_PREFIX)
      ? storeRoute(path)
      : path
  return ALLOW.has(route) ? route : UNKNOWN_ROUTE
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

/** Extracts the name of a web UI file from a target. */
export const uiFileOf = (target: string): string => pathOf(originForm(target)).slice(PAGE_PREFIX.length)

/** Routes `/v1/members/<names>` and `/v1/members/<names>/<action>`. */
function memberRoute(path: string): string {
  const end = path.lastIndexOf('/')
  const route = `${MEMBERS_ROUTE}${path.slice(end)}`
  return ALLOW.has(route) || end >= MEMBER_PREFIX.length ? route : MEMBERS_ROUTE
}

/** Extracts the member names from a target: the part between `/v1/members/` and the action, if there is one. */
export function membersIn(target: string, hasAction = true): string {
  const path = pathOf(originForm(target))
  return decodePercent(path.slice(MEMBER_PREFIX.length, hasAction ? path.lastIndexOf('/') : undefined))
}

/** Routes `/v1/stores/<name>` and `/v1/stores/<name>/<action>`. */
function storeRoute(path: string): string {
  const end = path.indexOf('/', STORE_PREFIX.length)
  return end === -1 ? STORE_ROUTE : STORE_ROUTE + path.slice(end)
}

/** Extracts the name of a store from a target. */
export const storeIn = (target: string): string =>
  decodePercent(pathOf(originForm(target)).slice(STORE_PREFIX.length).split('/')[0]!)

const LEASE_ID = /^(?!0{16})[0-7][0-9a-f]{15}$/
/** Describes the lease id format in error messages. */
export const LEASE_ID_FORM = 'a lease id (a positive int64 written as 16 lowercase hexadecimal digits)'

export const isLeaseId = (text: string): text is LeaseId => LEASE_ID.test(text)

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
