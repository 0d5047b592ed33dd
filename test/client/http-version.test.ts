// The client speaks HTTP/1.1, whatever else a proxy offers.
import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { expect, onTestFinished, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'

test('uses HTTP/1.1 with a server that prefers HTTP/2', async () => {
  const authority = await CertificateAuthority.create('Proxies')
  const { cert, key } = await authority.issue({ name: 'proxy', hosts: ['127.0.0.1'] })
  const server = createSecureServer({ cert, key, allowHTTP1: true }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const client = new Client({ endpoints: [`https://127.0.0.1:${server.address().port}`], tls: { ca: authority.cert } })
  const failed = expect(client.get('a')).rejects.toMatchObject({ code: 'CLOSED' })
  const [request, response] = await once(server, 'request')
  response.destroy()
  await client.close()
  await failed
  expect(request.httpVersion).toBe('1.1')
})
