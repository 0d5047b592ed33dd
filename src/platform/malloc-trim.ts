// glibc keeps freed memory for later allocations, where the V8 heap cannot use it and the container still counts it.
// Only `malloc_trim` returns that memory, and Node.js does not expose it (src/cli/README.md#malloc).
import type { Logger } from '../node/ports.ts'
import { loadLibrary } from './koffi.ts'
import { usesGlibc } from './memory.ts'

/** Binds `malloc_trim`. Returns a no-op without glibc, and also, with a warning, without `koffi`. */
export function loadMallocTrim(logger: Logger): () => void {
  if (!usesGlibc()) return () => {}
  try {
    const trim = loadLibrary('libc.so.6').func('int malloc_trim(size_t)')
    return () => void trim(0)
  } catch (error) {
    logger.warn(
      { error: String(error) },
      'malloc_trim is unavailable; install the optional package koffi or allow 256 MiB more memory',
    )
    return () => {}
  }
}
