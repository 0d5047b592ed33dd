// Type guards for values of unknown shape, such as parsed JSON.

export type JsonObject = Readonly<Record<string, unknown>>

export const isObjectOrArray = (value: unknown): value is object => typeof value === 'object' && value !== null

export const isObject = (value: unknown): value is JsonObject => isObjectOrArray(value) && !Array.isArray(value)

/** True for a non-negative integer. */
export const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
