// A second instance of the module stands for another thread or process, because only the kernel connects the two.
import { constants } from 'node:os'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { flockDirectory } from '../../src/platform/flock.ts'
import * as koffi from '../../src/platform/koffi.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { skipUnlessLinux } from '../support/systems.ts'

vi.resetModules()
const other = await import('../../src/platform/flock.ts')

beforeEach((context) => skipUnlessLinux(context))

test.each([
  ['exclusive', 'exclusive', true],
  ['exclusive', 'shared', true],
  ['shared', 'exclusive', true],
  ['shared', 'shared', false],
])('%s and %s locks conflict: %s', (firstMode, secondMode, conflicts) => {
  const path = directoryWith()
  const first = flockDirectory(path, firstMode)
  const second = other.flockDirectory(path, secondMode)
  expect(second === 'other').toBe(conflicts)
  first.release()
  const held = conflicts ? other.flockDirectory(path, secondMode) : second
  // Its descriptor may have been reused.
  first.release()
  expect([held.unavailable, flockDirectory(path, 'exclusive')]).toEqual([undefined, 'other'])
  held.release()
})

test.each([
  ['ENOTSUP', () => ({ load: () => ({ func: () => () => -1 }), errno: () => constants.errno.ENOTSUP })],
  [
    'no koffi',
    () => {
      throw new Error('no koffi\nRequire stack')
    },
  ],
])('with %s, the lock says why it excludes only this thread', (reason, load) => {
  const spy = vi.spyOn(koffi, 'loadKoffi').mockImplementation(load)
  onTestFinished(() => spy.mockRestore())
  const path = directoryWith()
  const lock = flockDirectory(path, 'exclusive')
  expect([lock.unavailable, flockDirectory(path, 'shared')]).toEqual([reason, 'this-thread'])
  lock.release()
})
