// The relay's worker thread, between real sockets.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { Relay } from '../../../src/server/stores/relay.ts'

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server.address().port
}

test('a connection that its node has closed is released even if the client keeps it open', async () => {
  const node = createServer({ allowHalfOpen: true }, (socket) => socket.resume().end('goodbye'))
  const targets = [{ host: '127.0.0.1', port: await listen(node) }]
  const placeholder = createServer()
  const port = await listen(placeholder)
  await once(placeholder.close(), 'close')
  const relay = new Relay(console)
  await relay.set('store', { listen: { host: 'localhost', port }, targets })

  const accepted = once(node, 'connection')
  const client = connect({ host: '127.0.0.1', port, allowHalfOpen: true }).setEncoding('utf8')
  onTestFinished(async () => {
    client.destroy()
    node.close()
    await relay.set('store', undefined)
  })
  const [socket] = await accepted
  expect(await once(client, 'data')).toEqual(['goodbye'])
  await expect.poll(() => socket.closed).toBe(true)
})
