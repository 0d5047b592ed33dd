// Tests which node serves a backup, and how its stream ends when it is interrupted.
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { readBackup } from '../../src/backup/format/frames.ts'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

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

test.each(['n1', 'n2', 'n3'])('a backup starts within its timeout although %s is frozen', async (name) => {
  const cluster = await testCluster({ seed: 1, realTime: false })
  onTestFinished(() => cluster.close())
  await cluster.freeze(name)
  await cluster.advance('3s')
  // Each client chooses a node at random.
  for (let run = 0; run < 10; run++) {
    const backup = cluster.client().backup({ timeoutMs: 3_000 })
    let first
    const starting = backup.next().then(({ value }) => (first = value))
    await cluster.advance('3s')
    expect(first?.length).toBeGreaterThan(0)
    await starting
    await backup.return(undefined)
  }
})

test.each([
  ['first', ['n1']],
  [undefined, ['n1', 'n2', 'n3']],
])('with readFrom: %s, backups come from %j', async (readFrom, expected) => {
  const cluster = await testCluster({ seed: 1, realTime: false })
  onTestFinished(() => cluster.close())
  const reader = cluster.client({ readFrom })
  const members = new Set()
  for (let run = 0; run < 20; run++) {
    const { preamble, parts } = await readBackup(reader.backup(), undefined)
    while ((await parts.next()).done !== true);
    members.add(preamble.member)
  }
  expect(members).toEqual(new Set(expected))
})
