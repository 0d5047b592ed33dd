// Reuses the code that V8 compiled in an earlier run of the same command. Unlike the compile cache of Node.js 22, it
// works on Node.js 20 and checks who owns its files. See docs/internals/decisions/short-start.md.
import { createRequire, Module } from 'node:module'
import { dirname, isAbsolute, join } from 'node:path'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'
import { readCacheFile, writeCacheFile, type CachedModules } from './cache-file.ts'

type Compile = (this: Module, source: string, filename: string, format?: string) => unknown

/** Node.js cannot run `import()` in cached code. A type in a comment, `{import(…)}`, does not count. */
const DYNAMIC_IMPORT = /(?<!@\w+ \{)\bimport\(/

/**
 * Applies the cache to all CommonJS modules that are loaded from now on. Returns a function that saves any newly
 * compiled modules. Call it after the command has done its work, because V8 compiles a function at its first call.
 */
export function enableCodeCache(command: string, installedDirectory: string): () => void {
  const paths = cachePaths(command, installedDirectory)
  if (paths.length === 0) return () => {}
  const cached: CachedModules = new Map(paths.flatMap((path) => [...(readCacheFile(path) ?? [])]))
  const compiled = new Map<string, { readonly sourceChecksum: number; readonly script: Script }>()

  const scriptOf = (source: string, filename: string): Script | undefined => {
    const sourceChecksum = crc32(source)
    const entry = cached.get(filename)
    const cachedData = entry?.sourceChecksum === sourceChecksum ? entry.code : undefined
    if (cachedData === undefined && DYNAMIC_IMPORT.test(source)) return undefined
    const script = compileCommonJs(source, filename, cachedData)
    if (script !== undefined && script.cachedDataRejected !== false) compiled.set(filename, { sourceChecksum, script })
    return script
  }
  const restoreLoader = interceptLoader(scriptOf)

  const collect = (): CachedModules => {
    for (const [filename, { sourceChecksum, script }] of compiled)
      cached.set(filename, { sourceChecksum, code: script.createCachedData() })
    return cached
  }
  return () => {
    restoreLoader()
    if (compiled.size > 0) paths.some((path) => writeCacheFile(path, collect))
    cached.clear()
    compiled.clear()
  }
}

/** The file in the installation, and the user's own file for when the installation is read-only. */
function cachePaths(command: string, installedDirectory: string): string[] {
  const { HOME = '', XDG_CACHE_HOME, NODE_OPTIONS = '', NODE_DISABLE_COMPILE_CACHE, NODE_V8_COVERAGE } = process.env
  // Windows has no user ids with which to check the owner of a file.
  if (NODE_DISABLE_COMPILE_CACHE || NODE_V8_COVERAGE || !process.geteuid || !/^[a-z][a-z-]*$/.test(command)) return []
  // V8 rejects code that was compiled with other flags. The process of a store differs only by `--import`.
  const flags = [NODE_OPTIONS, ...process.execArgv.filter((flag) => !flag.startsWith('--import='))].join(' ')
  const name = `${command}-${process.version}-${process.arch}-${crc32(flags)}`
  const userDirectory = join(XDG_CACHE_HOME || join(HOME, '.cache'), 'quorate')
  return [join(installedDirectory, name), join(userDirectory, `${name}-${crc32(installedDirectory)}`)].filter(
    isAbsolute,
  )
}

/** Returns undefined for an ES module or invalid code, which Node.js then loads or reports. */
function compileCommonJs(source: string, filename: string, cachedData: Buffer | undefined): Script | undefined {
  const wrapped = `(function (exports, require, module, __filename, __dirname) {\n${source}\n})`
  try {
    return new Script(wrapped, { filename, lineOffset: -1, cachedData })
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}

/** Makes `require` run the script that `scriptOf` returns, if any. Returns a function that reverts this. */
function interceptLoader(scriptOf: (source: string, filename: string) => Script | undefined): () => void {
  const loader = Module.prototype as unknown as Record<'_compile', Compile>
  const original = loader['_compile']
  loader['_compile'] = function (source, filename, format) {
    const script = (format ?? 'commonjs') === 'commonjs' ? scriptOf(source, filename) : undefined
    if (script === undefined) return original.call(this, source, filename, format)
    const run = script.runInThisContext() as (...parameters: unknown[]) => unknown
    return run.call(this.exports, this.exports, createRequire(filename), this, filename, dirname(filename))
  }
  return () => {
    loader['_compile'] = original
  }
}
