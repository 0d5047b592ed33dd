// Normalizes values that no shell has processed: removes the quotes that `docker --env-file` keeps, and expands the ~
// in `--data-dir=~/x`.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'

const QUOTED = /^(["'])(.*)\1$/s
const HOME = /^~(?=\/|$)/
/** Matches `~anna`, `$HOME`, `${HOME}` and `$(pwd)`. */
const SHELL_SYNTAX = /^~|\$[A-Za-z_{(]/

/** Removes surrounding whitespace and quotes. */
export function bareText(typed: string): string {
  const text = typed.trim()
  return (QUOTED.exec(text)?.[2] ?? text).trim()
}

const meantPath = (typed: string): string => bareText(typed).replace(HOME, () => homedir())

/** Older releases took paths literally, so a path that exists under its literal name is still used. */
const isLiteral = (typed: string): boolean => meantPath(typed) !== typed && existsSync(typed)

export const pathOf = (typed: string): string => (isLiteral(typed) ? typed : meantPath(typed))

/** Returns a warning that completes a sentence starting with the path's source, or undefined for an ordinary path. */
export function pathWarning(typed: string): string | undefined {
  if (isLiteral(typed))
    return `is taken literally, because ${JSON.stringify(typed)} exists. Rename that to ${JSON.stringify(meantPath(typed))}, which is what other programs understand`
  const path = meantPath(typed)
  return SHELL_SYNTAX.test(path)
    ? `is ${JSON.stringify(path)}, and only a shell would replace its ~ or $: write the whole path`
    : undefined
}
