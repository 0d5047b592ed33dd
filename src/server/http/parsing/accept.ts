// Content negotiation: chooses the media type with the highest weight in the Accept header, or the first of several
// with equal weight. A wildcard never selects a streaming type.

export const NDJSON = 'application/x-ndjson'
export const EVENT_STREAM = 'text/event-stream'

/** A malformed weight is ignored. */
const WEIGHT = /;[ \t]*q=(0(?:\.\d{0,3})?|1(?:\.0{0,3})?)[ \t]*(?:;|$)/i

/**
 * Returns the client's preferred type among `types`. Returns undefined if the header lists none of them, or gives a
 * wildcard a higher weight.
 */
export function preferredType<T extends string>(accept: string | undefined, types: readonly T[]): T | undefined {
  if (accept === undefined) return undefined
  let preferred: T | undefined
  let highest = 0
  let wildcard = 0
  for (const part of accept.split(',')) {
    const name = part.split(';', 1)[0]!.trim().toLowerCase()
    const weight = Number(WEIGHT.exec(part)?.[1] ?? 1)
    const type = types.find((candidate) => candidate === name)
    if (name.endsWith('/*')) wildcard = Math.max(wildcard, weight)
    if (type === undefined || weight <= highest) continue
    preferred = type
    highest = weight
  }
  return wildcard > highest ? undefined : preferred
}
