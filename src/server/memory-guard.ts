// The last line of defence in a container. The budget counts live requests, but not garbage or anything else in the
// process, so this guard compares the real memory use with the container's limit. It needs no timer, because it is
// consulted for every large reservation and after every garbage collection.
import { readFileSync } from 'node:fs'
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { containerLimit } from './table-memory.ts'

/** Above this share of the limit, garbage is collected whenever the process has used `GROWTH_SHARE` of the rest. */
const COLLECT_SHARE = 0.5
const GROWTH_SHARE = 1 / 5
const SHORT_SHARE = 0.75
const STEP_BYTES = 4 * 1_048_576
/** Memory is measured after this time, or after reservations of `STEP_BYTES`. */
const MEASURE_MS = 100
/** While memory is short, garbage is also collected at this interval, because requests may have finished. */
const RECOLLECT_MS = 2_000

const PROCESS = { usedBytes, collectGarbage, now: () => performance.now() }

let shared: ((bytes: number) => boolean) | undefined

/** The guard of this process, which all of its servers share. */
export function processGuard(): (bytes: number) => boolean {
  if (shared !== undefined) return shared
  const limitBytes = containerLimit()
  const guard = (shared = memoryGuard(limitBytes))
  // Small requests and apply reserve nothing, but their garbage causes minor collections.
  if (limitBytes < Infinity) new PerformanceObserver(() => void guard(0)).observe({ type: 'gc' })
  return guard
}

/** Returns a function that tells whether memory is short. Its argument is the size of the requested reservation. */
export function memoryGuard(limitBytes: number, system = PROCESS): (bytes: number) => boolean {
  if (limitBytes === Infinity) return () => false
  let isShort = false
  let requestedBytes = 0
  let measuredAtMs = -Infinity
  let collectedAtMs = -Infinity
  /** The lowest use since the last collection. The allocator keeps freed memory, so a high use alone proves nothing. */
  let lowestBytes = 0
  return (bytes) => {
    requestedBytes += bytes
    if (requestedBytes < STEP_BYTES && system.now() - measuredAtMs < MEASURE_MS) return isShort
    requestedBytes = 0
    measuredAtMs = system.now()
    let used = system.usedBytes()
    lowestBytes = Math.min(lowestBytes, used)
    const hasGrown = used - lowestBytes >= Math.max(STEP_BYTES, GROWTH_SHARE * (limitBytes - lowestBytes))
    const becomesShort = !isShort && used > SHORT_SHARE * limitBytes
    const isDue = hasGrown || becomesShort || (isShort && measuredAtMs - collectedAtMs >= RECOLLECT_MS)
    if (isDue && used > COLLECT_SHARE * limitBytes) {
      system.collectGarbage()
      collectedAtMs = system.now()
      used = lowestBytes = system.usedBytes()
    }
    isShort = used > SHORT_SHARE * limitBytes
    return isShort
  }
}

/** Excludes mapped files, because the kernel reclaims them before it kills a process. */
function usedBytes(): number {
  try {
    return 1_024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))![1])
  } catch {
    // The system has no such figure, or no file descriptor is free. V8 knows most of the total.
    const heap = getHeapStatistics()
    return heap.total_physical_size + heap.external_memory
  }
}

let collect: (() => void) | undefined

function collectGarbage(): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as () => void
  }
  collect()
}
