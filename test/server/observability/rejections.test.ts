// OVERLOADED names its limit in every protocol, and each rejection is counted once.
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { BATCH_MEDIA_TYPE, decodeBatchResponse, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { overloaded } from '../../../src/api/overload.ts'
import { MetricSamples } from '../../../src/cli/doctor/samples.ts'
import { Client } from '../../../src/client/index.ts'
import { errorOfGroup } from '../../../src/node/writes/write-groups.ts'
import { Writes } from '../../../src/node/writes/writes.ts'
import { bytes, openNode } from '../etcd/harness.ts'

const { port, open } = await openNode()
const url = `http://127.0.0.1:${port}`
afterEach(() => vi.restoreAllMocks())

function rejectWrites(outcome) {
  const { value: submit } = Object.getOwnPropertyDescriptor(Writes.prototype, 'submit')
  vi.spyOn(Writes.prototype, 'submit').mockImplementation(function (command, timeoutMs, done, author) {
    if (command.op.startsWith('session')) submit.call(this, command, timeoutMs, done, author)
    else done(outcome)
  })
}

async function countOf(limit) {
  const samples = new MetricSamples(await (await fetch(`${url}/metrics`)).text())
  return samples.all('quorate_rejections_total').find(({ labels }) => labels.limit === limit).value
}

test.each([
  ['pending-writes', overloaded('pending-writes')],
  ['leases', { kind: 'refused', reason: 'too-many-leases', revision: 1 }],
  ['peer-limit', errorOfGroup({ kind: 'not-proposed', code: 'OVERLOADED', detail: 'Full.' })],
])('%s reaches HTTP, gRPC, the gateway, the metric and the client', async (limit, outcome) => {
  rejectWrites(outcome)
  expect(await countOf(limit)).toBe(0)
  const put = await fetch(`${url}/v1/kv/a`, { method: 'PUT', body: 'x' })
  expect(await put.json()).toMatchObject({ status: 429, code: 'OVERLOADED', limit })
  const busy = { code: 8, message: 'etcdserver: too many requests', limit }
  const call = open().stream('KV/Put')
  call.send({ key: bytes('a') })
  call.end()
  expect(await call.result).toMatchObject(busy)
  const gateway = await fetch(`${url}/v3/kv/put`, { method: 'POST', body: '{"key":"YQ=="}' })
  expect(await gateway.json()).toMatchObject(busy)
  expect(await countOf(limit)).toBe(3)

  const client = new Client({ endpoints: [url], timeoutMs: 2_000 })
  onTestFinished(() => client.close())
  await expect(client.put('a', 'x')).rejects.toMatchObject({ code: 'OVERLOADED', details: { limit } })
  expect(await countOf(limit)).toBeGreaterThan(3)
})

test('each item of a batch is counted', async () => {
  rejectWrites(overloaded('long-keys'))
  const body = encodeBatchRequest(['1', '2'].map((digit) => ({ op: 'lease-revoke', lease: digit.repeat(16) })))
  const headers = { 'content-type': BATCH_MEDIA_TYPE, accept: BATCH_MEDIA_TYPE }
  const response = await fetch(`${url}/v1/batch`, { method: 'POST', headers, body })
  const [item] = decodeBatchResponse(Buffer.from(await response.arrayBuffer()))
  expect(item).toHaveProperty('code', 'OVERLOADED')
  expect(await countOf('long-keys')).toBe(2)
})
