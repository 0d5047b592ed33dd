// Normalizes values that no shell has processed: removes the quotes that `docker --env-file` keeps, and expands the ~
// in `--data-dir=~/x`.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { sep } from 'node:path'

const QUOTED = /^(["'])(.*)\1$/s
const HOME = new RegExp(`^~(?=[/\\${sep}]|$)`)
/** Matches `~anna`, `$HOME`, `${HOME}` and `$(pwd)`. */
const SHELL_SYNTAX = /^~|\$[A-Za-z_{(]/

/** Removes surrounding whitespace and quotes. */
export function unquoted(raw: string): string {
  const text = raw.trim()
  return (QUOTED.exec(text)?.[2] ?? text).trim()
}

const normalizedPath = (raw: string): string => unquoted(raw).replace(HOME, () => homedir())

/** Older releases took paths literally, so a path that exists under its literal name is still used. */
const isLiteral = (raw: string): boolean => normalizedPath(raw) !== raw && existsSync(raw)

export const pathOf = (raw: string): string => (isLiteral(raw) ? raw : normalizedPath(raw))

/** Returns a warning that completes a sentence starting with the path's source, or undefined for an ordinary path. */
export function pathWarning(raw: string): string | undefined {
  if (isLiteral(raw))
    return `is taken literally, because ${JSON.stringify(raw)} exists. Rename it to ${JSON.stringify(normalizedPath(raw))}, the path that other programs would use`
  const path = normalizedPath(raw)
  return SHELL_SYNTAX.test(path)
    ? `is ${JSON.stringify(path)}, but only a shell expands ~ and $; use the full path`
    : undefined
}
