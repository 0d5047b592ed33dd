// Installs the npm clients of the other stores into temporary directories. They are not devDependencies, because etcd3
// alone takes 16 MB.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { runProgram } from './run-program.ts'

export const ETCD3_VERSION = '1.1.2'

const NPM_OPTIONS = [
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
  '--prefer-offline',
  '--fetch-timeout=20000',
  '--fetch-retries=1',
]

type Installation = { readonly path: string } | { readonly absent: string }

/** Returns the path of the package `name`, or the reason why it cannot be installed. */
export async function installPackage(
  folder: string,
  name: string,
  version: string,
  companions: readonly string[] = [],
): Promise<Installation> {
  try {
    await runProgram('npm', ['install', '--prefix', folder, ...NPM_OPTIONS, `${name}@${version}`, ...companions])
    return { path: join(folder, 'node_modules', name) }
  } catch (error) {
    return { absent: `${name} cannot be installed from npm: ${String(error).split('\n')[0]!}` }
  }
}

export const installEtcd3 = (folder: string): Promise<Installation> => installPackage(folder, 'etcd3', ETCD3_VERSION)

/** Loads a package from the installation that contains the package at `path`. */
export const requireBeside = (path: string, name: string): unknown => createRequire(join(path, 'package.json'))(name)
