// A registration changes its value, keeps it across failures, and warns when its key was missing.
import { beforeEach, expect, it, vi } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
let other
let warnings
let problems
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  other = cluster.client()
  warnings = []
  problems = []
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(message))
  return () => cluster.close()
})

async function register(owner = client) {
  const registration = owner.keepRegistered('me', 'first', { onProblem: ({ message }) => problems.push(message) })
  await registration.ready
  return registration
}
const stored = async () => (await other.get('me'))?.text()
const revoke = async () => Promise.all((await other.leases()).map(({ lease, id = lease }) => other.revokeLease(id)))
const MISSING = [expect.stringContaining('"me" was missing')]

it('updates share writes, and the last one wins', async () => {
  const registration = client.keepRegistered('me', 'first')
  await Promise.all(['a', 'b', 'c', 'd'].map((value) => registration.update(value)))
  await cluster.advance('1m')
  const entry = await other.get('me')
  expect([entry.text(), entry.version <= 2, warnings]).toEqual(['d', true, []])
  await registration.close()
  expect(await stored()).toBeUndefined()
})

it.each([
  ['its lease was revoked', revoke],
  ['its key was deleted', () => other.delete('me')],
])('an update writes the key at once after %s', async (_, remove) => {
  const registration = await register()
  await remove()
  await registration.update('second')
  expect([await stored(), registration.isRegistered]).toEqual(['second', true])
  await cluster.advance('10m')
  expect([await stored(), registration.isRegistered, warnings, problems]).toEqual(['second', true, MISSING, []])
})

it('an expiry causes a warning instead of a problem, and the value of a failed update returns', async () => {
  const registration = client.keepRegistered('me', 'first', { ttlMs: 3_000, onProblem: (one) => problems.push(one) })
  await registration.ready
  await cluster.isolate(client)
  await Promise.all([expect(registration.update('second')).rejects.toThrow('failed'), cluster.advance('6s')])
  expect(await stored()).toBeUndefined()
  await cluster.heal()
  await cluster.advance('10s')
  expect([await stored(), warnings, problems]).toEqual(['second', MISSING, []])
})

it("an update never overwrites another writer's key, and applies once that is gone", async () => {
  const registration = await register()
  await other.put('me', 'foreign')
  await expect(registration.update('second')).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' })
  await revoke()
  await expect(registration.update('third')).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' })
  expect([await stored(), registration.isRegistered, problems.length]).toEqual(['foreign', false, 1])
  await other.delete('me')
  await cluster.advance('6s')
  expect([await stored(), registration.isRegistered]).toEqual(['third', true])
})

it('an update whose response is lost is not mistaken for another writer', async () => {
  const registration = await register(cluster.client({ sessions: false }))
  cluster.loseNextAnswer()
  await expect(registration.update('second')).rejects.toMatchObject({ outcome: 'unknown' })
  await registration.update('third')
  expect([await stored(), warnings, problems]).toEqual(['third', [], []])
})

it('closing ends an update, and leaves no key or lease', async () => {
  const registration = await register()
  await Promise.all([
    expect(registration.update('second')).rejects.toMatchObject({ code: 'ABORTED' }),
    registration.close(),
  ])
  await expect(registration.update('third')).rejects.toMatchObject({ code: 'ABORTED' })
  expect([await stored(), await other.leases()]).toEqual([undefined, []])
})

it.each([1, 2, 3, 4, 5, 6])('the latest value survives random faults with seed %d', async (seed) => {
  const prng = new Prng(String(seed))
  const owner = cluster.client({ sessions: seed % 2 === 0 })
  const registration = await register(owner)
  let latest = 'first'
  const faults = [
    () => void registration.update((latest += '+')).catch((error) => expect(error.name).toBe('ClientError')),
    revoke,
    () => other.delete('me'),
    () => cluster.isolate(owner),
    () => cluster.heal(),
    () => cluster.advance(prng.below(9_000)),
    async () => {
      const { revision } = await other.put('me', 'foreign')
      void registration.update((latest += '+')).catch((error) => expect(error.name).toBe('ClientError'))
      await cluster.advance(prng.below(6_000))
      await other.delete('me', { ifRevision: revision })
    },
  ]
  for (let step = 0; step < 40; step++) await faults[prng.below(faults.length)]()
  await cluster.heal()
  await cluster.advance('1m')
  expect([await stored(), registration.isRegistered, (await other.leases()).length]).toEqual([latest, true, 1])
})
