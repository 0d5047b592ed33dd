// Installs the npm package etcd3 into a temporary directory. With gRPC it takes 16 MB, so it is not a devDependency.
import { join } from 'node:path'
import { runProgram } from './run-program.ts'

export const ETCD3_VERSION = '1.1.2'

/** Returns the path of the package, or the reason why it cannot be installed. */
export async function installEtcd3(folder: string): Promise<{ readonly path: string } | { readonly absent: string }> {
  const quiet = [
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
    '--prefer-offline',
    '--fetch-timeout=20000',
    '--fetch-retries=1',
  ]
  try {
    await runProgram('npm', ['install', '--prefix', folder, '--ignore-scripts', ...quiet, `etcd3@${ETCD3_VERSION}`])
    return { path: join(folder, 'node_modules', 'etcd3') }
  } catch (error) {
    return { absent: String(error).split('\n')[0]! }
  }
}
