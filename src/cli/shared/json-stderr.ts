// Makes the stderr of a command that fails under --json a single JSON document. Messages are held until the command
// ends. After a success they are printed unchanged, and after a failure they become part of the document.
import type { DataIo, JsonMessage, OutputStream } from './data-io.ts'

/** Call `flush` if the command returns without `exitWith`. On a terminal, nothing is held. */
export function withJsonStderr(io: DataIo, isJson: boolean): { readonly io: DataIo; readonly flush: () => void } {
  if (!isJson || io.stderr.isTTY === true) return { io, flush() {} }
  const held: (string | JsonMessage)[] = []
  const stderr: OutputStream = {
    hold: (message) => void held.push(message),
    takeHeld: () => messagesOf(held.splice(0)),
    write(chunk, done) {
      held.push(chunk.toString())
      done()
      return true
    },
    on() {},
    off() {},
  }
  const finish = (hasFailed: boolean, done: () => void): void => {
    const messages = held.splice(0).filter((message) => message !== '')
    if (messages.length === 0) done()
    else io.stderr.write(hasFailed ? asOneDocument(messages) : messages.map(textOf).join(''), done)
  }
  const exitWith = (code: number): void => finish(code !== 0, () => io.exitWith(code))
  return {
    // A spread would open standard input.
    io: Object.assign(Object.create(io) as DataIo, { stderr, liveStderr: io.stderr, exitWith }),
    flush: () => finish(false, () => {}),
  }
}

const textOf = (message: string | JsonMessage): string =>
  typeof message === 'string' ? message : `${JSON.stringify(message)}\n`

const messagesOf = (held: readonly (string | JsonMessage)[]): JsonMessage[] =>
  held.flatMap((message) => (typeof message === 'string' ? warningsOf(message) : [message]))

function asOneDocument(held: readonly (string | JsonMessage)[]): string {
  const messages = messagesOf(held)
  const at = messages.findLastIndex((message) => 'error' in message)
  const [last] = at === -1 ? [] : messages.splice(at, 1)
  return `${JSON.stringify({ ...last, ...(messages.length > 0 && { messages }) })}\n`
}

/** Each line of plain text becomes a warning. */
const warningsOf = (text: string): JsonMessage[] =>
  (text.match(/[^\n]+/g) ?? []).map((line) => ({ warning: line.replace(/^warning: /, '') }))
