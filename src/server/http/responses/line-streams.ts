// Keeps streams of lines (server-sent events and NDJSON) readable for general-purpose HTTP libraries, which decode and
// split them without knowing their format.

/**
 * The `Content-Type` of a stream. Without a charset, Python's requests decodes `text/*` as ISO-8859-1, and guesses the
 * encoding of other types. JSON has no such parameter, and libraries know that it is UTF-8.
 */
export const streamTypeOf = (mediaType: string): string =>
  mediaType === 'application/json' ? mediaType : `${mediaType}; charset=utf-8`

/** The line breaks of Unicode that `JSON.stringify` does not escape. */
const LINE_BREAKS = /[\x85\u2028\u2029]/g

const escapeOf = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`

/** Takes JSON text. In Python's requests and httpx, `iter_lines` would otherwise split a line inside a string. */
export const escapeLineBreaks = (json: string): string => json.replace(LINE_BREAKS, escapeOf)

/** Headers for every stream. A compressing proxy would otherwise hold its data back until a buffer is full. */
export const UNTRANSFORMED = ['Cache-Control', 'no-store, no-transform'] as const
