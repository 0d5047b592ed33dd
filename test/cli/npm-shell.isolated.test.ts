// Tests that the exit of the npm shell counts as a signal, unless the script contains other commands.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { exitWithNpmShell } from '../../src/cli/npm-shell.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function startedBy(script: string | undefined) {
  const env = script === undefined ? {} : { npm_lifecycle_script: script }
  return { env, pid: 10, ppid: 9, kill: vi.fn(() => true as const) }
}

test.each(["'quorate'", 'quorate', 'quorate serve --config node.json'])(
  '%s receives one SIGTERM when its shell exits',
  (script) => {
    const host = startedBy(script)
    exitWithNpmShell(host)
    vi.advanceTimersByTime(10_000)
    expect(host.kill).not.toHaveBeenCalled()
    host.ppid = 1
    vi.advanceTimersByTime(10_000)
    expect(host.kill.mock.calls).toEqual([[10, 'SIGTERM']])
    expect(host.env).toEqual({})
  },
)

test.each([undefined, 'quorate serve & sleep 1', 'quorate dev; echo done', 'node test.js'])(
  '%s may outlive its shell',
  (script) => {
    const host = startedBy(script)
    exitWithNpmShell(host)
    host.ppid = 1
    vi.advanceTimersByTime(10_000)
    expect(host.kill).not.toHaveBeenCalled()
  },
)
