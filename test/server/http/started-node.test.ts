// A node started from its configuration, as by `quorate serve`, enforces the configured origins on its port.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { loadConfig } from '../../../src/server/config/index.ts'
import { startNode } from '../../../src/server/start-node.ts'
import { RawConnection } from '../../support/raw-http.ts'

async function start(flags: Record<string, string>, programs = (config) => config) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-started-'))
  const { config } = loadConfig({
    flags: {
      name: 'n1',
      'data-dir': folder,
      listen: '127.0.0.1:0',
      'peer-listen': '127.0.0.1:0',
      'initial-cluster': 'n1=127.0.0.1:7701',
      'ballast-size': '0',
      ...flags,
    },
    env: {},
  })
  const node = await startNode(programs(config), pino({ level: 'silent' }))
  onTestFinished(async () => {
    await node.close()
    rmSync(folder, { recursive: true, force: true })
  })
  const connection = await RawConnection.open(node.httpAddress.port)
  onTestFinished(() => connection.close())
  return async (host: string, origin: string): Promise<number> => {
    connection.send(`GET /version HTTP/1.1\r\nHost: ${host}\r\nOrigin: ${origin}\r\n\r\n`)
    return (await connection.answer()).status
  }
}

it('accepts only the origins of its advertised name and --allowed-origins', async () => {
  const status = await start({ advertise: 'http://kv.example', 'allowed-origins': 'https://app.example' })
  expect(await status('kv.example', 'https://kv.example')).toBe(200)
  expect(await status('localhost', 'https://app.example')).toBe(200)
  expect(await status('kv.example', 'https://evil.example')).toBe(403)
  expect(await status('app.example', 'https://app.example')).toBe(403)
})

it('accepts the origin of its advertised address behind a TLS-terminating proxy, even an IP address', async () => {
  const status = await start({ advertise: 'https://127.0.0.1:8443' })
  expect(await status('127.0.0.1:8443', 'https://127.0.0.1:8443')).toBe(200)
  expect(await status('127.0.0.1:8444', 'https://127.0.0.1:8444')).toBe(403)
})

it('starts with only the required fields of a configuration', async () => {
  const status = await start({}, ({ name, dataDir, listen, peerListen, peerAdvertise, initialCluster }) => ({
    name,
    dataDir,
    listen,
    peerListen,
    peerAdvertise,
    initialCluster,
  }))
  expect(await status('localhost', 'http://localhost')).toBe(200)
})
