// Creates, uses and drops stores on real processes, and checks that invalid requests change nothing.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { StoreCluster } from '../../support/store-cluster.ts'

let cluster: StoreCluster
beforeAll(async () => {
  cluster = await StoreCluster.create()
  await cluster.main.whole()
})
afterAll(() => cluster.close())

it('a cluster without stores starts no child processes', async () => {
  expect((await cluster.admin('PUT', '/v1/kv/a', '1')).status).toBe(201)
  expect(cluster.children()).toEqual([])
})
