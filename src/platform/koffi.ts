// Calls functions of the system's libraries through the optional package `koffi`.
import { requireDependency } from '../package-root.ts'

interface SystemLibrary {
  /** Binds a function by its C declaration. */
  func(signature: string): (...args: unknown[]) => number
}

/** Throws if the package or the library is missing. */
export const loadLibrary = (name: string): SystemLibrary =>
  (requireDependency('koffi') as { load(name: string): SystemLibrary }).load(name)
