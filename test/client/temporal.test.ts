// The calls that take a Date also take the Temporal types that name an exact time.
import { beforeEach, expect, it } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

let client
let instant
beforeEach(async () => {
  const cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  await client.put('color', 'red')
  // The timestamps of the history are less precise.
  instant = (await client.get('color')).modifiedAt.toTemporalInstant().add({ nanoseconds: 1 })
  await cluster.advance('10s')
  await client.put('color', 'blue')
  return () => cluster.close()
})

it.each([
  ['an Instant', () => instant],
  ['a ZonedDateTime', () => instant.toZonedDateTimeISO('Asia/Kolkata')],
])('%s selects a point in time', async (_, momentOf) => {
  const moment = momentOf()
  expect((await client.get('color', { at: moment })).text()).toBe('red')
  expect(await Array.fromAsync(client.history('color', { until: moment }))).toMatchObject([{ version: 1 }])
  expect((await client.diff('color', { since: moment })).keys[0].before.text()).toBe('red')
  await client.revert('color', { to: moment })
  expect((await client.get('color')).text()).toBe('red')
})

it('a value that names no exact time is rejected', async () => {
  const local = instant.toZonedDateTimeISO('UTC').toPlainDateTime()
  for (const at of [local, Temporal.Duration.from('PT1H'), { epochMilliseconds: NaN }, null])
    await expect(client.get('color', { at })).rejects.toThrow('must be a Date, a Temporal.Instant')
})
