// Calls functions of the system's libraries through the optional package `koffi`.
import { requireDependency } from '../package-root.ts'

interface SystemLibrary {
  /** Binds a function by its C declaration. */
  func(signature: string): (...args: unknown[]) => number
}

interface Koffi {
  /** `null` stands for the libraries that the process has loaded. */
  load(name: string | null): SystemLibrary
  errno(): number
}

/** Throws if the package is missing. */
export const loadKoffi = (): Koffi => requireDependency('koffi') as Koffi

/** Throws if the package or the library is missing. */
export const loadLibrary = (name: string): SystemLibrary => loadKoffi().load(name)
