// A gRPC connection is not closed while the acknowledgement of its ping is queued behind data.
import { connect } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openNode } from './harness.ts'

const EMPTY_SETTINGS = Buffer.from('000000040000000000', 'hex')
/** Frame headers, in hexadecimal. */
const [PING, PING_ACK] = ['000008060000000000', '000008060100000000']

const node = await openNode()

it('waits for the acknowledgement of a ping for as long as data flows', async () => {
  const waits = []
  const real = globalThis.setTimeout
  const spy = vi.spyOn(globalThis, 'setTimeout').mockImplementation((callback, delayMs, ...rest) => {
    if (delayMs !== 10_000) return real(callback, delayMs, ...rest)
    waits.push(callback)
    return real(() => {}, 0)
  })
  onTestFinished(() => spy.mockRestore())
  const socket = connect(node.port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => socket.destroy())
  const closed = new Promise((resolve) => socket.on('close', resolve))
  socket.write(Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), EMPTY_SETTINGS]))
  let received = Buffer.alloc(0)
  socket.on('data', (chunk) => (received = Buffer.concat([received, chunk])))
  const arrivalOf = (hex) => expect.poll(() => received.includes(hex, 0, 'hex')).toBe(true)
  const ping = async (payload) => {
    socket.write(Buffer.from(`${PING}${payload}`, 'hex'))
    await arrivalOf(`${PING_ACK}${payload}`)
  }
  await arrivalOf(PING)
  // Frames of an unknown type are ignored.
  const filler = Buffer.concat([Buffer.from('004000ee0000000000', 'hex'), Buffer.alloc(16_384)])
  for (let count = 0; count < 5; count++) socket.write(filler)
  await ping('01'.repeat(8))
  waits.pop()()
  await ping('02'.repeat(8))
  waits.pop()()
  await closed
})
