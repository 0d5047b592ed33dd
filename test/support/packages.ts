// Packs the packages, and installs them into projects as users do.
import { execFile } from 'node:child_process'
import { copyFile, cp } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { VERSION } from '../../src/version.ts'

const run = promisify(execFile)
const ROOT = fileURLToPath(new URL('../..', import.meta.url))

/** Writes the tarballs to a directory, and returns their paths. .ci/run has packed them already. */
export async function pack(directory: string): Promise<{ server: string; client: string; bundled: string }> {
  const ci = process.env['QUORATE_CI']
  if (ci === undefined) await run(process.execPath, ['scripts/build/packages.mjs', directory], { cwd: ROOT })
  else await cp(join(ci, 'packages'), directory, { recursive: true })
  const pathOf = (name: string): string => join(directory, `${name}-${VERSION}.tgz`)
  return { server: pathOf('quorate'), client: pathOf('quorate-client'), bundled: pathOf('quorate-server') }
}

/** Dependencies have the versions in package-lock.json, and come from npm's cache if possible. */
export async function npmInstall(project: string, ...specifiers: string[]): Promise<void> {
  // npm uses the versions in an existing lock file, and removes the packages that are not needed.
  await copyFile(join(ROOT, 'package-lock.json'), join(project, 'package-lock.json'))
  const env = { ...process.env, NODE_ENV: '', npm_config_prefer_offline: 'true', npm_config_allow_git: 'root' }
  await run('npm', ['install', '--engine-strict', '--no-audit', '--no-fund', ...specifiers], { cwd: project, env })
}
