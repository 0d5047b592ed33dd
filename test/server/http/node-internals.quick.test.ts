// The private fields of Node.js that the server relies on, each observed on a plain Node.js server.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { Server as TlsServer, TLSSocket } from 'node:tls'
import { expect, it, onTestFinished } from 'vitest'
import {
  allowPartialTrustChain,
  isPausedByNode,
  respondAfterHalfClose,
  stayOpenAfter,
  tcpSocketOf,
} from '../../../src/server/http/connections/node-internals.ts'

const REQUEST = 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'

async function pendingRequest() {
  const server = createServer().listen(0, '127.0.0.1')
  respondAfterHalfClose(server)
  await once(server, 'listening')
  const client = connect(server.address().port, '127.0.0.1')
  onTestFinished(() => {
    client.destroy()
    server.close().closeAllConnections()
  })
  const send = async () => {
    client.write(REQUEST)
    return (await once(server, 'request'))[1]
  }
  const response = await send()
  return { client, send, response, socket: response.socket }
}

it('httpAllowHalfOpen lets a response follow a half-close', async () => {
  const { client, response, socket } = await pendingRequest()
  client.end()
  await once(socket, 'end')
  response.end('late')
  expect(await text(client)).toMatch(/late$/)
})

it('_last decides whether the connection ends with that response', async () => {
  const { client, response, socket } = await pendingRequest()
  stayOpenAfter(response, socket)
  client.end()
  await once(socket, 'end')
  await once(response.end(), 'finish')
  expect(socket.writable).toBe(true)
})

it('_paused is set while too much output is queued', async () => {
  const { send, socket } = await pendingRequest()
  const queued = await send()
  expect(isPausedByNode(socket)).toBe(false)
  queued.end(Buffer.alloc(2 * socket.writableHighWaterMark))
  await send()
  expect(isPausedByNode(socket)).toBe(true)
})

it('_parent is the socket that a TLS socket wraps', () => {
  const socket = new Socket()
  const secure = new TLSSocket(socket, { isServer: true })
  onTestFinished(() => void secure.destroy())
  expect(tcpSocketOf(secure)).toBe(socket)
})

it('_sharedCreds is the secure context of a TLS server, which can accept a partial chain', () => {
  expect(() => allowPartialTrustChain(new TlsServer({ ca: [] }))).not.toThrow()
})

it('_exiting lets the logger write the lines of an exit listener', () => {
  const script = `
    import { createLogger } from '${new URL('../../../src/server/observability/logger.ts', import.meta.url).href}'
    process.on('exit', () => ['first', 'last'].forEach((text) => log.info(text)))
    const { log } = createLogger({ level: 'info' })`
  const { stderr } = spawnSync(process.execPath, ['--import', 'tsx', '--input-type=module'], { input: script })
  expect(String(stderr)).toMatch(/"msg":"first".*\n.*"msg":"last"/)
})
