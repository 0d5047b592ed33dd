// Makes the stderr of a command that fails under --json a single JSON document. Messages are held until the command
// ends. After a success they are printed unchanged, and after a failure they become part of the document.
import type { DataIo, OutputStream } from './data-io.ts'

/** Call `flush` if the command returns without `exitWith`. On a terminal, nothing is held. */
export function withJsonStderr(io: DataIo, isJson: boolean): { readonly io: DataIo; readonly flush: () => void } {
  if (!isJson || io.stderr.isTTY === true) return { io, flush() {} }
  const held: string[] = []
  const stderr: OutputStream = {
    write(chunk, done) {
      held.push(chunk.toString())
      done()
      return true
    },
    on() {},
    off() {},
  }
  const finish = (hasFailed: boolean, done: () => void): void => {
    const text = held.splice(0).join('')
    if (text === '') done()
    else io.stderr.write(hasFailed ? asOneDocument(text) : text, done)
  }
  const exitWith = (code: number): void => finish(code !== 0, () => io.exitWith(code))
  return {
    // A spread would open standard input.
    io: Object.assign(Object.create(io) as DataIo, { stderr, liveStderr: io.stderr, exitWith }),
    flush: () => finish(false, () => {}),
  }
}

function asOneDocument(text: string): string {
  const messages = text.trimEnd().split('\n').map(documentOf)
  const at = messages.findLastIndex((message) => 'error' in message)
  const [last] = at === -1 ? [] : messages.splice(at, 1)
  return `${JSON.stringify({ ...last, ...(messages.length > 0 && { messages }) })}\n`
}

const documentOf = (line: string): object =>
  /^\{"(?:error|warning)":/.test(line) ? (JSON.parse(line) as object) : { warning: line.replace(/^warning: /, '') }
