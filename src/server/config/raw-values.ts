// Normalizes values that no shell has processed: removes the quotes that `docker --env-file` keeps, and expands the ~
// in `--data-dir=~/x`.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { sep } from 'node:path'

const QUOTED = /^(["'])(.*)\1$/s
const HOME = new RegExp(`^~(?=[/\\${sep}]|$)`)
/** Matches `~anna`, `$HOME`, `${HOME}` and `$(pwd)`. */
const SHELL_SYNTAX = /^~|\$[A-Za-z_{(]/
/** systemd and `docker --env-file` keep a comment that follows a value. */
const COMMENT = /(?:^|\s)#/

/** Removes surrounding whitespace and quotes. */
export function unquoted(raw: string): string {
  const text = raw.trim()
  return (QUOTED.exec(text)?.[2] ?? text).trim()
}

const normalizedPath = (raw: string): string => unquoted(raw).replace(HOME, () => homedir())

/** Older releases took paths literally, so a path that exists under its literal name is still used. */
const isLiteral = (raw: string): boolean => normalizedPath(raw) !== raw && existsSync(raw)

export const pathOf = (raw: string): string => (isLiteral(raw) ? raw : normalizedPath(raw))

/** A path that exists is used even so, because it may hold the node's data. */
export const endsWithComment = (raw: string): boolean => COMMENT.test(raw) && !existsSync(pathOf(raw))

/** Returns a warning that completes a sentence starting with the path's source, or undefined for an ordinary path. */
export function pathWarning(raw: string): string | undefined {
  if (isLiteral(raw))
    return `is taken literally, because ${JSON.stringify(raw)} exists. Rename it to ${JSON.stringify(normalizedPath(raw))}, the path that other programs would use`
  const path = normalizedPath(raw)
  if (COMMENT.test(path) && existsSync(path))
    return `is ${JSON.stringify(path)}, which seems to include a comment; it is used because it exists`
  return SHELL_SYNTAX.test(path)
    ? `is ${JSON.stringify(path)}, but only a shell expands ~ and $; use the full path`
    : undefined
}
