// Uses the garbage collector to test for retained memory. A test keeps only weak references, so whatever survives a
// collection is held by the object under test.
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * Counts the objects that are still reachable. Asynchronous, because a dereferenced WeakRef stays alive until the end
 * of the current job.
 */
export async function countHeld(references: readonly WeakRef<object>[]): Promise<number> {
  const collect = collector()
  await new Promise((resolve) => setImmediate(resolve))
  collect()
  return references.filter((reference) => reference.deref() !== undefined).length
}

/**
 * Measures the growth of V8's old generation per call, using only minor collections. This is the garbage that only a
 * full collection would free. Warm-up calls let V8 compile the code first.
 */
export async function leftInOldGeneration(call: () => Promise<unknown>, calls: number): Promise<number> {
  const collect = collector()
  const run = async (): Promise<number> => {
    for (let made = 0; made < calls; made++) {
      await call()
      if (made % CALLS_A_COLLECTION === 0) collect({ type: 'minor' })
    }
    return getHeapSpaceStatistics().find(({ space_name: name }) => name === 'old_space')!.space_used_size
  }
  await run()
  collect()
  const before = await run()
  const after = await run()
  return (after - before) / calls
}

/** The reachable bytes of the heap and of buffers. */
export function heldBytes(): number {
  const collect = collector()
  // Buffers are freed in the background. The second collection waits for that.
  collect()
  collect({ type: 'minor' })
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

const CALLS_A_COLLECTION = 50

function collector(): (options?: { type: 'minor' }) => void {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc') as ReturnType<typeof collector>
}
