// The last line of defence in a container. The budget counts live requests, but not garbage or anything else in the
// process, so this guard compares the real memory use with `--memory-limit`. It is consulted for every large
// reservation, and polls for a while after every garbage collection. An idle process does not poll.
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Logger } from '../node/ports.ts'
import { loadMallocTrim } from '../platform/malloc-trim.ts'
import { systemClock } from '../system-clock.ts'
import { SILENT } from '../transport/discovery.ts'
import { RateLimitedLog } from '../transport/rate-limited-log.ts'
import { unguardedMemory, type ProcessMemory } from './memory-limit.ts'
import { ownPrivateBytes } from '../platform/memory.ts'

/** Above this share of the limit, garbage is collected whenever the process has used `GROWTH_SHARE` of the rest. */
const COLLECT_SHARE = 0.5
const GROWTH_SHARE = 1 / 5
/** Above this share, freed memory is also returned to the system. Using it again costs page faults. */
const TRIM_SHARE = 0.625
const SHORT_SHARE = 0.75
const STEP_BYTES = 4 * 1_048_576
/** Memory is measured after this time, or after reservations of `STEP_BYTES`. */
const MEASURE_MS = 20
const POLL_MS = 25
/** Polling ends before `RECOLLECT_MS`, so that the guard's own collections do not prolong it. */
const POLLS = 40
/** While memory is short, garbage is also collected at this interval, because requests may have finished. */
const RECOLLECT_MS = 2_000
const WARNING_INTERVAL_MS = 60_000
const CACHE_EMPTIED = 'memory is short, so the cache was emptied; if this recurs, add memory or lower --cache-size'

interface GuardedProcess {
  limitBytes(): number
  usedBytes(): number
  collectGarbage(): void
  /** Returns freed memory to the system. */
  trim(): void
  /** Returns whether any cache was released. The next collection frees its memory. */
  releaseCaches(): boolean
  now(): number
}

/** Guards this process until it exits. Call it before the node starts: recovery can need a lot of memory. */
export function guardProcess(configuredBytes: number | undefined, logger: Logger): ProcessMemory {
  const unguarded = unguardedMemory(configuredBytes)
  const { limit } = unguarded
  if (limit.totalBytes === Infinity) {
    logger.info({}, 'no memory limit was detected; --memory-limit sets one')
    return unguarded
  }
  const source = configuredBytes === undefined ? 'the cgroup' : '--memory-limit'
  logger.info({}, `the memory limit is ${Math.round(limit.totalBytes / 1_048_576)} MiB, from ${source}`)
  const log = new RateLimitedLog(logger, systemClock, WARNING_INTERVAL_MS)
  const isShort = memoryGuard({
    limitBytes: () => limit.availableBytes(),
    usedBytes,
    collectGarbage,
    trim: loadMallocTrim(logger),
    releaseCaches: () => {
      const isReleased = memory.releaseCache?.() === true
      if (isReleased) log.warn('cache', {}, CACHE_EMPTIED)
      return isReleased
    },
    now: () => performance.now(),
  })
  const memory: ProcessMemory = { limit, isShort }
  // Small requests and apply reserve nothing, but their garbage causes minor collections. Those alone are too rare: a
  // written LevelDB batch keeps its memory until it is collected, and V8 does not count that memory.
  let pollsLeft = 0
  const timer = setTimeout(poll, POLL_MS).unref()
  function poll(): void {
    isShort(0)
    if (pollsLeft-- > 0) timer.refresh()
  }
  new PerformanceObserver(() => {
    pollsLeft = POLLS
    poll()
  }).observe({ type: 'gc' })
  return memory
}

/**
 * Guards a process that restores a state. It needs little live memory, so V8 would rarely collect its batches and
 * buffers. Nothing fails above the limit, but a lower one costs CPU time.
 */
export const guardRestore = (limitMiB = 512): void => void guardProcess(limitMiB * 1_048_576, SILENT)

/** Returns a function that tells whether memory is short. Its argument is the size of the requested reservation. */
export function memoryGuard(system: GuardedProcess): (bytes: number) => boolean {
  let isShort = false
  let requestedBytes = 0
  let measuredAtMs = -Infinity
  let collectedAtMs = -Infinity
  /** The lowest use since the last collection. The allocator keeps freed memory, so a high use alone proves nothing. */
  let lowestBytes = 0
  /** Buffers are freed shortly after a collection, so the next measurement trims again. */
  let mustTrim = false
  return (bytes) => {
    requestedBytes += bytes
    if (requestedBytes < STEP_BYTES && system.now() - measuredAtMs < MEASURE_MS) return isShort
    requestedBytes = 0
    measuredAtMs = system.now()
    if (mustTrim) system.trim()
    const limitBytes = system.limitBytes()
    let used = system.usedBytes()
    const hasReleased = mustTrim && used > SHORT_SHARE * limitBytes && system.releaseCaches()
    mustTrim = false
    lowestBytes = Math.min(lowestBytes, used)
    const hasGrown = used - lowestBytes >= Math.max(STEP_BYTES, GROWTH_SHARE * (limitBytes - lowestBytes))
    const becomesShort = !isShort && used > SHORT_SHARE * limitBytes
    const isDue = hasReleased || hasGrown || becomesShort || (isShort && measuredAtMs - collectedAtMs >= RECOLLECT_MS)
    if (isDue && used > COLLECT_SHARE * limitBytes) {
      system.collectGarbage()
      mustTrim = used > TRIM_SHARE * limitBytes
      if (mustTrim) system.trim()
      measuredAtMs = collectedAtMs = system.now()
      used = lowestBytes = system.usedBytes()
    }
    isShort = used > SHORT_SHARE * limitBytes
    return isShort
  }
}

function usedBytes(): number {
  return ownPrivateBytes() || v8Bytes()
}

/** Most of the total, for when the system does not report it or no file descriptor is free. */
function v8Bytes(): number {
  const heap = getHeapStatistics()
  return heap.total_physical_size + heap.external_memory
}

let collect: (() => void) | undefined

function collectGarbage(): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as () => void
  }
  collect()
}
