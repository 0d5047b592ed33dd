// Serializes intermediate and output values as JSON. A value that JSON would silently alter is an error.
import { messageOf } from '../lib/errors.ts'
import { JobError } from './job-error.ts'

/** A value that cannot be represented in JSON. */
export class ValueError extends JobError {}

/** @param what Describes the value in error messages. */
export function jsonOf(what: string, key: string, value: unknown): string {
  let json: string | undefined
  try {
    json = JSON.stringify(value) as string | undefined
  } catch (error) {
    // JSON.stringify throws on a bigint or a circular reference, for example.
    const why = messageOf(error).split('\n')[0]
    throw new ValueError(`${what} for the key ${JSON.stringify(key)} cannot be written as JSON: ${why}`)
  }
  const loss = json === undefined ? typeof value : mayBeLossy(json) ? lossIn(value) : undefined
  if (json !== undefined && loss === undefined) return json
  throw new ValueError(`${what} for the key ${JSON.stringify(key)} is ${loss}, which JSON cannot represent`)
}

/**
 * A cheap check for JSON text that may result from lossy serialization. Most values do not match and need no further
 * inspection.
 */
const mayBeLossy = (json: string): boolean => json.includes('null') || json.includes('{}') || json.includes('{"0":')

const WITHOUT_JSON: ReadonlySet<string> = new Set(['undefined', 'function', 'symbol'])

/** Describes the first value that JSON would replace with null or with an object that lacks its contents. */
function lossIn(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value)
  if (typeof value !== 'object' || value === null) return undefined
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid date' : undefined
  if ('toJSON' in value) return undefined
  if (Array.isArray(value)) {
    const list = value as unknown[]
    const at = list.findIndex((item) => WITHOUT_JSON.has(typeof item))
    if (at !== -1) return `an array containing ${typeof list[at]}`
  } else if (hasHiddenContent(value)) return `a ${value.constructor.name}`
  for (const item of Object.values(value)) {
    const loss = lossIn(item)
    if (loss !== undefined) return loss
  }
  return undefined
}

/** Whether an object's contents are not ordinary properties, as with a Map, a Promise or a Uint8Array. */
function hasHiddenContent(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null
  return (
    ArrayBuffer.isView(value) ||
    (prototype !== null && prototype !== Object.prototype && Object.keys(value).length === 0)
  )
}
