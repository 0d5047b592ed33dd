// Tests which address stands for a client behind proxies. test/system/cluster/proxies.test.ts uses real ones.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { parseSubnets } from '../../../src/server/config/addresses.ts'
import { TrustedProxies } from '../../../src/server/http/connections/trusted-proxies.ts'
import { bytes, openNode } from '../etcd/harness.ts'

const proxies = new TrustedProxies(parseSubnets('10.0.0.9, 10.1.0.0/16,fd00::/8'))

it.each([
  ['a trusted proxy', '10.0.0.9', '192.0.2.1', '192.0.2.1'],
  ['a trusted proxy without the header', '10.0.0.9', undefined, '10.0.0.9'],
  ['any other sender', '10.0.0.10', '192.0.2.1', '10.0.0.10'],
  ['a header that the client sent to the proxy', '10.0.0.9', '10.1.0.1, 192.0.2.1', '192.0.2.1'],
  ['a chain of trusted proxies', '10.0.0.9', '192.0.2.7, 192.0.2.1,10.1.2.3', '192.0.2.1'],
  ['an entry that is not an address', '10.0.0.9', '192.0.2.1, unknown', '10.0.0.9'],
  ['an IPv4 proxy on an IPv6 socket', '::ffff:10.0.0.9', '192.0.2.1', '192.0.2.1'],
  ['an IPv6 proxy', 'fd00::1', '2001:db8::1', '2001:db8::1'],
])('finds the client behind %s', (_, remoteAddress, header, client) => {
  expect(proxies.clientOf({ remoteAddress }, header).remoteAddress).toBe(client)
})

const directory = mkdtempSync(join(tmpdir(), 'quorate-proxies-'))
afterAll(() => rmSync(directory, { recursive: true }))
const auditFile = join(directory, 'audit')
const node = await openNode({ 'audit-file': auditFile, 'trusted-proxies': '127.0.0.1' })

const addresses = () => new Set(readFileSync(auditFile, 'utf8').match(/192\.0\.2\.\d/g))

it('records the client of HTTP, gateway and gRPC requests in the audit trail', async () => {
  const auth = `http://127.0.0.1:${node.port}/v1/auth`
  const { token } = await (await fetch(`${auth}/init`, { method: 'POST', body: '{}' })).json()
  await fetch(auth, { method: 'POST', body: '{"mode":"enforce"}', headers: { authorization: `Bearer ${token}` } })
  const send = (path, client, init) =>
    fetch(`http://127.0.0.1:${node.port}${path}`, { ...init, headers: { 'x-forwarded-for': client } })
  await expect.poll(async () => (await send('/v1/kv/a', '192.0.2.1')).status).toBe(401)
  await send('/v3/kv/range', '192.0.2.2', { method: 'POST', body: '{"key":"YQ=="}' })
  const call = node.open({ 'x-forwarded-for': '192.0.2.3' }).call('KV/Range', { key: bytes('a') })
  await expect(call).rejects.toThrow()
  await expect.poll(addresses).toEqual(new Set(['192.0.2.1', '192.0.2.2', '192.0.2.3']))
})
