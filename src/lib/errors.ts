// Helpers for thrown values, which need not be errors.

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))
