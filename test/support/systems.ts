// Skips tests that cannot work on the current operating system.
import { existsSync } from 'node:fs'
import type { TestContext } from 'vitest'

export const IS_WINDOWS = process.platform === 'win32'

export const skipOnWindows = ({ skip }: Pick<TestContext, 'skip'>, reason: string): void => skip(IS_WINDOWS, reason)

export const skipUnlessLinux = ({ skip }: Pick<TestContext, 'skip'>): void =>
  skip(process.platform !== 'linux', 'needs Linux')

export const skipWithout = ({ skip }: Pick<TestContext, 'skip'>, path: string): void =>
  skip(!existsSync(path), `needs ${path}`)
