// Locates the installed package, for the files that a node needs at run time: the web UI, and the scripts of worker
// threads and child processes. Nothing here fails at load time, because an application's bundler may have copied this
// module out of the package.
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf } from './lib/errors.ts'

/** CommonJS bundles have no `import.meta.url`. */
const MODULE_URL: string | undefined = import.meta.url
const MODULE_PATH = MODULE_URL?.startsWith('file:') ? fileURLToPath(MODULE_URL) : __filename

/** True if this process runs the TypeScript sources through a loader. */
export const IS_SOURCE = MODULE_PATH.endsWith('.ts')

/** Returns the path of a file in the package. Throws if this code runs in an application's bundle. */
export function packageFile(path: string): string {
  const root = packageRoot()
  if (root === undefined) throw bundlingError(`it needs the file ${path} of its package`)
  return join(root, path)
}

/** The `quorate` executable. Under a process manager such as PM2, `process.argv[1]` is that manager's launcher. */
export const executablePath = (): string => packageFile(IS_SOURCE ? 'src/cli/quorate.cts' : 'dist/cli/quorate.cjs')

/** Loads a dependency synchronously, at its first use. */
export function requireDependency(name: string): unknown {
  try {
    return createRequire(MODULE_PATH)(name)
  } catch (error) {
    throw explainLoadFailure(error)
  }
}

/** Awaits a dynamic import of server code. A static import would crash a bundled application at load time. */
export async function loadModule<T>(loading: Promise<T>): Promise<T> {
  try {
    return await loading
  } catch (error) {
    throw explainLoadFailure(error)
  }
}

/** Adds the remedy to an error from loading the server's modules, if bundling is the likely cause. */
function explainLoadFailure(error: unknown): unknown {
  if (packageRoot() !== undefined) return error
  const [reason] = messageOf(error).trim().split('\n')
  return bundlingError(`loading a dependency failed (${reason})`, { cause: error })
}

const bundlingError = (reason: string, options?: ErrorOptions): Error =>
  new Error(
    `Quorate cannot run a node from inside this bundle: ${reason}. Mark the package "quorate" as external: ` +
      "--external:quorate in esbuild, externals in webpack, or serverExternalPackages: ['quorate'] in Next.js.",
    options,
  )

/** Returns the nearest directory with a package.json, or undefined if that is not Quorate's. */
function packageRoot(directory = dirname(MODULE_PATH)): string | undefined {
  const manifest = join(directory, 'package.json')
  if (existsSync(manifest)) {
    const { name = '' } = JSON.parse(readFileSync(manifest, 'utf8')) as { name?: string }
    // The package may be published under a scope.
    return /^(?:@[^/]+\/)?quorate$/.test(name) ? directory : undefined
  }
  const parent = dirname(directory)
  return parent === directory ? undefined : packageRoot(parent)
}
