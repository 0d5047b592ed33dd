// Normalizes values that no shell has processed: removes the quotes that `docker --env-file` keeps, and expands the ~
// in `--data-dir=~/x`.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { sep } from 'node:path'

const QUOTED = /^(["'])(.*)\1$/s
const HOME = new RegExp(`^~(?=[/\\${sep}]|$)`)
/** Matches `~anna`, `$HOME`, `${HOME}` and `$(pwd)`. */
const SHELL_SYNTAX = /^~|\$[A-Za-z_{(]/
/** systemd and `docker --env-file` keep a comment that follows the value of a variable. Other sources have none. */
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

/** Detects what a shell would have removed or expanded. The result completes a sentence about the value's source. */
export function unprocessedText(raw: string, isVariable: boolean): string | undefined {
  const path = normalizedPath(raw)
  if (isVariable && COMMENT.test(path))
    return 'must not end with a comment (in an env file, a comment needs its own line)'
  return SHELL_SYNTAX.test(path) ? 'must be written in full (only a shell expands ~ and $)' : undefined
}

/** Returns a warning that completes a sentence starting with the path's source, or undefined for an ordinary path. */
export const pathWarning = (raw: string, isVariable: boolean): string | undefined =>
  isLiteral(raw) || (unprocessedText(raw, isVariable) !== undefined && existsSync(pathOf(raw)))
    ? `is taken literally, because ${JSON.stringify(pathOf(raw))} exists. Rename it, so that it lacks quotes, comments and shell syntax`
    : undefined
