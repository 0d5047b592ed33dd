// Tests how a backup stream ends when it is interrupted.
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'

/** Responds with the start of a backup and never finishes it. */
let server: Server
let requests: number
let client: Client
beforeEach(async () => {
  requests = 0
  server = createServer((_request, response) => {
    requests++
    response.write('the beginning')
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const endpoints = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  client = new Client({ endpoints, followAdvertised: false })
})
afterEach(async () => {
  await client.close()
  server.closeAllConnections()
  await new Promise((resolve) => server.close(resolve))
})

test('aborting the signal stops a backup with ABORTED', async () => {
  const controller = new AbortController()
  const backup = client.backup({ signal: controller.signal })
  expect((await backup.next()).value).toEqual(Buffer.from('the beginning'))
  const rest = expect(backup.next()).rejects.toMatchObject({ code: 'ABORTED', outcome: 'not-applied' })
  controller.abort()
  await rest
})

test('an already aborted signal prevents a backup from starting', async () => {
  await expect(client.backup({ signal: AbortSignal.abort() }).next()).rejects.toMatchObject({ code: 'ABORTED' })
  expect(requests).toBe(0)
})

test('closing the client stops its backups and rejects new ones', async () => {
  const backup = client.backup()
  await backup.next()
  const rest = expect(backup.next()).rejects.toMatchObject({ code: 'CLOSED' })
  await client.close()
  await rest
  await expect(client.backup().next()).rejects.toMatchObject({ code: 'CLOSED' })
  expect(requests).toBe(1)
})
