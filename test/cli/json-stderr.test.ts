// Under --json, stderr is one document after a failure, and unchanged after a success.
import { expect, it } from 'vitest'
import { write } from '../../src/cli/shared/data-io.ts'
import { withJsonStderr } from '../../src/cli/shared/json-stderr.ts'
import { CommandFailure, reportError, warn } from '../../src/cli/shared/output.ts'

async function stderrAfter(exitCode) {
  let text = ''
  const stderr = { write: (chunk, done) => ((text += chunk), done()) }
  const { io } = withJsonStderr({ stderr, exitWith() {} }, true)
  await warn(io, { json: true }, 'first')
  await write(io.stderr, 'warning: second\n{"error": is only text\n')
  if (exitCode !== 0) await reportError(io, new CommandFailure('DAMAGED', exitCode, 'failed'), true)
  io.exitWith(exitCode)
  return text
}

it('a failure has the other messages in its document, and text stays text', async () => {
  expect(JSON.parse(await stderrAfter(1))).toEqual({
    error: { code: 'DAMAGED', message: 'failed', outcome: 'not-applied', retryable: false },
    messages: [{ warning: 'first' }, { warning: 'second' }, { warning: '{"error": is only text' }],
  })
})

it('a success prints the messages as they were written', async () => {
  expect(await stderrAfter(0)).toBe('{"warning":"first"}\nwarning: second\n{"error": is only text\n')
})
