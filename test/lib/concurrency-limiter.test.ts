// Tests the limiter's limit and order, and that a failed task releases its permit.
import { expect, it } from 'vitest'
import { ConcurrencyLimiter } from '../../src/lib/concurrency-limiter.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

it('limits concurrency and starts tasks in call order', async () => {
  const semaphore = new ConcurrencyLimiter(2)
  const begun: number[] = []
  const ends: PromiseWithResolvers<void>[] = []
  const runs = [0, 1, 2, 3, 4].map((nth) =>
    semaphore.run(async () => {
      begun.push(nth)
      ends[nth] = Promise.withResolvers<void>()
      await ends[nth].promise
      return nth
    }),
  )
  await turn()
  expect(begun).toEqual([0, 1])
  ends[1]!.resolve()
  await turn()
  expect(begun).toEqual([0, 1, 2])
  ends[0]!.resolve()
  ends[2]!.resolve()
  await turn()
  expect(begun).toEqual([0, 1, 2, 3, 4])
  ends[3]!.resolve()
  ends[4]!.resolve()
  expect(await Promise.all(runs)).toEqual([0, 1, 2, 3, 4])
})

it('passes errors on and lets the next one run', async () => {
  const semaphore = new ConcurrencyLimiter(1)
  const failing = semaphore.run(() => Promise.reject(new Error('broken')))
  const next = semaphore.run(() => Promise.resolve('next'))
  await expect(failing).rejects.toThrow('broken')
  expect(await next).toBe('next')
  expect(await semaphore.run(() => Promise.resolve('later'))).toBe('later')
})
