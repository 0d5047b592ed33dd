// The gRPC health service.
import { expect, it } from 'vitest'
import { openNode } from './harness.ts'

it('reports a ready node as serving, and knows no other service', async () => {
  const etcd = (await openNode()).open()
  expect(await etcd.call('grpc.health.v1.Health/Check')).toEqual({ status: 1 })
  await expect(etcd.call('grpc.health.v1.Health/Check', { service: 'other' })).rejects.toMatchObject({ code: 5 })
  const watch = etcd.stream('grpc.health.v1.Health/Watch')
  watch.send({})
  expect(await watch.next()).toEqual({ status: 1 })
})

it('reports a node as not serving during its shutdown delay', async () => {
  const { notify, open } = await openNode()
  notify('shutdown')
  expect(await open().call('grpc.health.v1.Health/Check')).toEqual({ status: 2 })
})
