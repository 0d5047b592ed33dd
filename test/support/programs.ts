// Finds the external programs that test the deployment files. .ci/run installs them and makes them mandatory.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'vitest'

/** Returns the path of a program, or skips the test if the program is missing and optional. */
export function programFor(context: Pick<TestContext, 'skip'>, name: string): string {
  const directories = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
  const path = directories.map((directory) => join(directory, name)).find((candidate) => existsSync(candidate))
  if (path !== undefined) return path
  if (process.env['QUORATE_CI'] !== undefined) throw new Error(`${name} is not installed`)
  return context.skip(`${name} is not installed`)
}
