// Tests the subprocess backend on a drive that hangs.
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { SubprocessBackend } from '../../../src/backup/schedule/subprocess-backend.ts'
import { temporaryDirectory } from './test-source.ts'

const flags = process.execArgv
// The child process runs the TypeScript sources.
beforeEach(() => (process.execArgv = ['--import', 'tsx']))
afterEach(() => (process.execArgv = flags))

function hanging(timeoutMs) {
  const path = temporaryDirectory()
  mkdirSync(join(path, 'a'))
  // Opening a FIFO blocks until it has a writer.
  execFileSync('mkfifo', [join(path, 'a/pipe')])
  const closing = new AbortController()
  return { backend: new SubprocessBackend(path, { writer: 'n1', signal: closing.signal, timeoutMs }), closing }
}

it('kills a hung child process and continues with a new one', async () => {
  const { backend, closing } = hanging(5_000)
  const names = Array.from({ length: 40 }, (_, number) => `b/${100 + number}`)
  for (const name of names) await backend.put(name, Buffer.from(name))
  await expect(backend.get('a/pipe')).rejects.toMatchObject({
    code: 'PLACE_FAILED',
    message: expect.stringContaining('is not responding: timed out after 5 s'),
  })
  expect((await backend.get('b/100')).toString()).toBe('b/100')
  const found = []
  for await (const name of backend.list('b/')) found.push(name)
  expect(found).toEqual(names)
  expect(await backend.folders()).toEqual(['a', 'b'])
  expect(await backend.remove('b/100')).toBe(true)
  await expect(backend.get('b/100')).rejects.toMatchObject({ code: 'MISSING_OBJECT' })
  closing.abort()
})

it("does not delay the node's shutdown", async () => {
  const { backend, closing } = hanging(60_000)
  await backend.folders()
  const asked = expect(backend.get('a/pipe')).rejects.toThrow('the node is shutting down')
  closing.abort()
  await asked
  await expect(backend.folders()).rejects.toThrow('the node is shutting down')
})
