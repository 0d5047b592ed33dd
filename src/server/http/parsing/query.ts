// Parses query parameters. Unknown, repeated and malformed parameters are rejected, because ignoring a misspelled
// condition would make a write unconditional.
import { QuorateError } from '../../../api/errors.ts'
import type { Fence } from '../../../api/commands.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { fromBase64url, keyFromBytes, type KeyString } from '../../../lib/bytes.ts'
import { DAY_MS, HOUR_MS, parseDurationMs, SECOND_MS } from '../../../lib/duration.ts'

/** Parameter values by name. The value is null for a parameter without `=`. */
export type QueryParameters = ReadonlyMap<string, string | null>

const NO_PARAMETERS: QueryParameters = new Map()

const invalid = (detail: string): QuorateError => new QuorateError('BAD_PARAMETER', detail)

/** Throws BAD_PARAMETER for a parameter that is not in `known`. */
export function parseQuery(query: string | undefined, known: readonly string[]): QueryParameters {
  if (query === undefined || query === '') return NO_PARAMETERS
  const parameters = new Map<string, string | null>()
  for (const part of query.split('&')) {
    if (part === '') continue
    const equals = part.indexOf('=')
    const name = decode(equals === -1 ? part : part.slice(0, equals))
    if (!known.includes(name)) {
      const choices =
        known.length === 0 ? 'this request accepts no parameters' : `allowed parameters: ${known.join(', ')}`
      throw invalid(`Unknown parameter ${JSON.stringify(name.slice(0, 64))}; ${choices}.`)
    }
    if (parameters.has(name)) throw invalid(`The parameter ${name} is specified more than once.`)
    parameters.set(name, equals === -1 ? null : decode(part.slice(equals + 1)))
  }
  return parameters
}

function decode(text: string): string {
  if (!text.includes('%') && !text.includes('+')) return text
  try {
    return decodeURIComponent(text.replaceAll('+', ' '))
  } catch {
    throw invalid(
      'The query is malformed: two hexadecimal digits must follow each %, and the result must be UTF-8. Send other bytes as base64url, as in prefix64=.',
    )
  }
}

/** Whether a parameter or a header says `true`. Case is ignored, because Python and C# write `True`. */
export const isTrue = (text: unknown): boolean => typeof text === 'string' && text.toLowerCase() === 'true'

/** Parses a boolean parameter. `name`, `name=` and `name=true` enable it; `name=false` disables it. */
export function flag(parameters: QueryParameters, name: string): boolean {
  const text = parameters.get(name)
  if (text === undefined) return false
  if (text === null || text === '' || isTrue(text)) return true
  if (text.toLowerCase() === 'false') return false
  throw invalid(`The parameter ${name} is a flag: write ${name}, ${name}=true or ${name}=false.`)
}

/** Accepts at most 15 decimal digits, because numbers above 2^53 lose precision. */
export function integer(parameters: QueryParameters, name: string): number | undefined {
  const text = parameters.get(name)
  if (text === undefined) return undefined
  if (text === null || !/^\d{1,15}$/.test(text))
    throw invalid(`The parameter ${name} must be an integer of 1 to 15 decimal digits.`)
  return Number(text)
}

/** Parses a signed 64-bit integer. */
export function int64(parameters: QueryParameters, name: string): bigint | undefined {
  const text = parameters.get(name)
  if (text === undefined) return undefined
  const number = int64Of(text)
  if (number === undefined) throw invalid(`The parameter ${name} must be a decimal 64-bit integer.`)
  return number
}

/** Accepts decimal text or an exact number. Returns undefined for anything else, and beyond 64 bits. */
export function int64Of(value: unknown): bigint | undefined {
  const isInteger = typeof value === 'string' ? /^-?\d{1,19}$/.test(value) : Number.isSafeInteger(value)
  const number = isInteger ? BigInt(value as string | number) : undefined
  return number !== undefined && BigInt.asIntN(64, number) === number ? number : undefined
}

/** Parses a header whose value is a non-negative integer. */
export function integerHeader(headers: Readonly<Record<string, unknown>>, name: string): number | undefined {
  const text = headers[name.toLowerCase()]
  if (text === undefined) return undefined
  if (typeof text !== 'string' || !/^\d{1,15}$/.test(text))
    throw new QuorateError('BAD_REQUEST', `The header ${name} must be a whole number.`)
  return Number(text)
}

/** Parses a duration and returns milliseconds. A bare integer means seconds. */
export function duration(parameters: QueryParameters, name: string): number | undefined {
  const text = parameters.get(name)
  if (text === undefined) return undefined
  const durationMs = durationOf(text ?? '')
  if (durationMs === undefined)
    throw invalid(`The parameter ${name} must be a duration such as 500ms, 2s or 1m, or a whole number of seconds.`)
  return durationMs
}

/** Returns milliseconds, or undefined if the text is not a duration. */
export const durationOf = (text: string): number | undefined => parseDurationMs(text, SECOND_MS)

/** Parses `ttl` and returns milliseconds. */
export function timeToLive(parameters: QueryParameters): number | undefined {
  const ttlMs = duration(parameters, 'ttl')
  if (ttlMs !== undefined && (ttlMs < 1 || ttlMs > WIRE_LIMITS.ttlMsMax))
    throw invalid(`The parameter ttl must be from 1ms to ${WIRE_LIMITS.ttlMsMax / DAY_MS}d.`)
  return ttlMs
}

/** Parses `limit`, the number of entries per page. */
export function limitOf(parameters: QueryParameters, whenAbsent: number): number {
  const limit = integer(parameters, 'limit') ?? whenAbsent
  if (limit < 1 || limit > WIRE_LIMITS.pageEntriesMax)
    throw invalid(`The parameter limit must be from 1 to ${WIRE_LIMITS.pageEntriesMax}.`)
  return limit
}

/** Parses `wait`, the duration of a long poll. */
export function waitMs(parameters: QueryParameters): number | undefined {
  const wait = duration(parameters, 'wait')
  if (wait !== undefined && wait > WIRE_LIMITS.waitMsMax)
    throw invalid(`The parameter wait must be at most ${WIRE_LIMITS.waitMsMax / HOUR_MS}h.`)
  return wait
}

/** Returns the bytes given as text in `name`, or as base64url in `name64`, with one code unit per byte. */
export function bytesParameter(parameters: QueryParameters, name: string, bytesMax: number): KeyString | undefined {
  const text = parameters.get(name)
  const text64 = parameters.get(`${name}64`)
  if (text === undefined && text64 === undefined) return undefined
  if (text !== undefined && text64 !== undefined) throw invalid(`Specify either ${name} or ${name}64, not both.`)
  const bytes = text64 === undefined ? Buffer.from(text ?? '') : fromBase64url(text64 ?? '')
  if (bytes === undefined) throw invalid(`The parameter ${name}64 must be canonical base64url without padding.`)
  if (bytes.length > bytesMax)
    throw new QuorateError(
      'KEY_TOO_LONG',
      `The parameter ${name} is ${bytes.length} bytes long; the limit is ${bytesMax}.`,
    )
  return keyFromBytes(bytes)
}

/** Parses `fence=<lock name>:<token>` into a field to spread into the command. The name may contain colons. */
export function fenceOf(parameters: QueryParameters): { readonly fence?: Fence } {
  const text = parameters.get('fence')
  if (text === undefined) return {}
  const match = /^(.+):([1-9]\d{0,14})$/s.exec(text ?? '')
  const lock = Buffer.from(match?.[1] ?? '')
  if (match === null || lock.length > WIRE_LIMITS.lockNameBytesMax)
    throw invalid('The parameter fence must be name:token, with the name of a lock and the token that holds it.')
  return { fence: { lock: keyFromBytes(lock), token: Number(match[2]) } }
}

/** Parses the required fencing token. */
export function token(parameters: QueryParameters): number {
  const value = integer(parameters, 'token')
  if (value === undefined || value === 0)
    throw invalid(
      'The parameter token must be the fencing token that was returned when the lock or election was acquired.',
    )
  return value
}

export function timeoutMs(parameters: QueryParameters): number {
  const timeout = duration(parameters, 'timeout')
  if (timeout === undefined) return WIRE_LIMITS.timeoutMsDefault
  if (timeout < 1 || timeout > WIRE_LIMITS.timeoutMsMax)
    throw invalid(`The parameter timeout must be from 1ms to ${WIRE_LIMITS.timeoutMsMax / 1_000}s.`)
  return timeout
}

/** Parses a parameter that has a fixed set of values. */
export function choice<T extends string>(
  parameters: QueryParameters,
  name: string,
  choices: readonly T[],
): T | undefined {
  const text = parameters.get(name)
  if (text === undefined) return undefined
  const chosen = choices.find((candidate) => candidate === text)
  if (chosen === undefined) throw invalid(`The parameter ${name} must be one of: ${choices.join(', ')}.`)
  return chosen
}
