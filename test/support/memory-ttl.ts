// Moves the threshold between TTLs in memory and timers on disk, for tests in which the real 10 s do not fit.
import { KV_LIMITS } from '../../src/kv/limits.ts'

/** Applies to every node and model in this process, until the result is disposed. The build has its own `limits`. */
export function setMemoryTtlMax(memoryTtlMsMax: number, limits = KV_LIMITS): Disposable {
  const before = limits.memoryTtlMsMax
  Object.assign(limits, { memoryTtlMsMax })
  return { [Symbol.dispose]: () => void Object.assign(limits, { memoryTtlMsMax: before }) }
}
