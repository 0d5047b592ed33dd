// Each stream and connection occupies exactly one slot, and releases it when it ends.
import { expect, it } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { openTls } from '../../support/tls-connection.ts'
import { expectProblem, listenApp } from './harness.ts'

it('a rejected backup releases its connection for the next stream', async () => {
  const { node, connect } = await listenApp()
  node.copyState = () => Promise.reject(new QuorateError('OVERLOADED', 'There are too many backups.'))
  const connection = await connect()
  for (let time = 0; time < 2; time++) {
    connection.send('GET /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n')
    expect(expectProblem(await connection.answer(), 429, 'OVERLOADED').detail).toMatch(/too many backups/)
  }
  connection.send('GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n')
  expect((await connection.head()).status).toBe(200)
})

it('a TLS connection occupies one slot, like a plain connection', async () => {
  const authority = await CertificateAuthority.create('Servers')
  const credentials = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const tls = { mode: 'accept', needsClientCertificate: false, credentials } as const
  const { port, logged } = await listenApp({ tls, connectionsMax: () => 2 })
  for (let client = 0; client < 2; client++) {
    const { connection } = await openTls(port, { ca: authority.cert })
    connection.send('GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')
    expect((await connection.answer()).status).toBe(200)
  }
  // Otherwise the server would warn about too many connections.
  expect(logged).toEqual([])
})

it('the connection limit learns how many connections are known to be plain', async () => {
  const authority = await CertificateAuthority.create('Servers')
  const credentials = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const tls = { mode: 'accept', needsClientCertificate: false, credentials } as const
  let countPlain
  const { port, connect } = await listenApp({ tls, connectionsMax: (count) => ((countPlain = count), 10) })
  await connect()
  for (const connection of [
    await connect(),
    await connect(),
    (await openTls(port, { ca: authority.cert })).connection,
  ]) {
    connection.send('GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')
    await connection.answer()
  }
  expect(countPlain()).toBe(2)
})
