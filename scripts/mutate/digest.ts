// Short hashes, which identify mutants and versions of files.
import { hash } from 'node:crypto'

export const digest = (...parts: unknown[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 16)
