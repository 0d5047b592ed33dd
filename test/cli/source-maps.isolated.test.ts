// Compares the decoder of source maps with that of Node.js, on the built CLI.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isRoutine, sourceOf } from '../../src/cli/source-maps.ts'

test('every throw statement maps to the same source location as in Node.js', () => {
  const file = join(import.meta.dirname, '../../dist/cli/main.cjs')
  const json = JSON.parse(readFileSync(`${file}.map`, 'utf8'))
  const map = new SourceMap(json)
  // Without this index, the first trace blocks a node.
  expect(json.x_bases.length).toBeGreaterThan(100)
  const positions = readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((text, line) => [...text.matchAll(/throw new/g)].map(({ index }) => [line, index + 7]))
  expect(positions.length).toBeGreaterThan(100)
  for (const [line, column] of positions) {
    const { originalSource, originalLine, originalColumn } = map.findEntry(line, column)
    expect(sourceOf(file, line + 1, column + 1)).toEqual({
      path: originalSource.replaceAll('../', ''),
      line: originalLine + 1,
      column: originalColumn + 1,
    })
  }
})

test('the trace of a write to a dead peer is not mapped, unlike others', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect(server.address().port, '127.0.0.1')
  const [[accepted]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  const original = Object.getOwnPropertyDescriptor(Error, 'prepareStackTrace') ?? { value: undefined }
  onTestFinished(() => {
    Object.defineProperty(Error, 'prepareStackTrace', original)
    server.close()
  })
  Error.prepareStackTrace = (error, frames) => `routine: ${isRoutine(error, frames)}`
  const failed = once(socket, 'error')
  accepted.destroy()
  // The first write causes a reset, and a later one fails before the socket has read it.
  while (socket.errored === null) socket.write('x')
  expect([(await failed)[0].stack, new Error('other').stack]).toEqual(['routine: true', 'routine: false'])
})
