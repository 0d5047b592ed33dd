// An object that has ended does nothing more, however narrowly its end precedes the next step.
import { expect, test } from 'vitest'
import { TransportError } from '../../src/client/index.ts'
import { recordedClient, times } from './recorded-client.ts'

test('the retry of a shared renewal omits a lease that was abandoned meanwhile', async () => {
  const world = await recordedClient()
  const [abandoned, kept] = await Promise.all(times(2, () => world.client.lease({ ttlMs: 15_000 })))
  world.intercept = ({ items }) =>
    items.length === 2 ? (abandoned.abandon('test'), Promise.reject(new TransportError('broken', 'reset'))) : undefined
  await world.cluster.advance(6_000)
  const renewals = world.sent.filter(({ what }) => what === 'lease-keep-alive')
  expect(renewals.map(({ items }) => items.map(({ lease }) => lease))).toEqual([[abandoned.id, kept.id], [kept.id]])
})

test('a candidate that is closed at any step of its election does not stay the leader', async () => {
  const world = await recordedClient()
  for (let steps = 0; steps < 40; steps++) {
    const signals = []
    let closed = Promise.resolve()
    const closeLater = async () => {
      for (let step = 0; step < steps; step++) await Promise.resolve()
      await candidacy.close()
    }
    world.intercept = ({ what, request }) =>
      what === 'lock' ? world.forward(request).finally(() => void (closed = closeLater())) : undefined
    const candidacy = world.client.election('boss').lead('a', ({ signal }) => void signals.push(signal))
    await world.cluster.advance(10)
    expect([signals.filter(({ aborted }) => !aborted), await world.other.election('boss').leader()]).toEqual([
      [],
      undefined,
    ])
    await closed
  }
})
