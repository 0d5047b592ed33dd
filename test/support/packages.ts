// Packs the two packages, and installs them into projects as users do.
import { execFile } from 'node:child_process'
import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const run = promisify(execFile)
const ROOT = fileURLToPath(new URL('../..', import.meta.url))

/** Writes the tarballs to a directory, and returns their paths. */
export async function pack(directory: string): Promise<{ server: string; client: string }> {
  const { stdout } = await run(process.execPath, ['scripts/build/packages.mjs', directory], { cwd: ROOT })
  const [server, client] = stdout.trim().split('\n')
  return { server: server!, client: client! }
}

/** Dependencies have the versions in package-lock.json, and come from npm's cache if possible. */
export async function npmInstall(project: string, ...specifiers: string[]): Promise<void> {
  // npm uses the versions in an existing lock file, and removes the packages that are not needed.
  await copyFile(join(ROOT, 'package-lock.json'), join(project, 'package-lock.json'))
  const env = { ...process.env, NODE_ENV: '', npm_config_prefer_offline: 'true', npm_config_allow_git: 'root' }
  await run('npm', ['install', '--engine-strict', '--no-audit', '--no-fund', ...specifiers], { cwd: project, env })
}
