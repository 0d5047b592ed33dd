// Finds the external programs that tests need. .ci/run installs them and makes them mandatory.
import { spawnSync } from 'node:child_process'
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

/** Skips the test if the system does not permit a command, as many containers do for namespaces and tracing. */
export function skipUnlessPermitted(context: Pick<TestContext, 'skip'>, name: string, ...args: string[]): void {
  const { status, stderr } = spawnSync(programFor(context, name), args, { encoding: 'utf8' })
  context.skip(status !== 0, `${name} fails here: ${stderr.trim()}`)
}

/** `setup` is a shell command that must succeed in new user, network and mount namespaces. */
export function skipWithoutNamespaces(context: Pick<TestContext, 'skip'>, setup = 'true'): void {
  skipUnlessPermitted(context, 'unshare', '-rnm', 'sh', '-c', `${programFor(context, 'ip')} link set lo up && ${setup}`)
}
