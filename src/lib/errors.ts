// Helpers for thrown values, which need not be errors.

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))
