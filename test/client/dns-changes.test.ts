// Tests which address a connection uses after its host name has moved, depending on how long the lookup takes.
import dns from 'node:dns'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { HostAddresses } from '../../src/client/connection/host-addresses.ts'

const [OLD, NEW] = ['127.0.0.2', '127.0.0.3']

const respond = (done, address) => done(null, [{ address, family: 4 }])

const addressOf = (host: HostAddresses) =>
  new Promise((resolve) => host.resolve(() => host.lookup('', {}, (_, address) => resolve(address))))

// Timers fire in the order of their times, so the results do not depend on the speed of the machine.
test.each([
  ['a new client', 80, NEW],
  ['a new client', 1_000, NEW],
  ['a new client', Infinity, OLD],
  ['the same client', 80, NEW],
  ['the same client', 1_000, OLD],
])('serve-stale: %s whose lookup takes %d ms uses %s', async (who, lookupMs, expected) => {
  const origin = `http://${who.replaceAll(' ', '-')}-${lookupMs}.test`
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((_, __, done) => setImmediate(respond, done, OLD))
  onTestFinished(() => lookup.mockRestore())
  const first = new HostAddresses(origin, () => {})
  const startedMs = performance.now()
  expect(await addressOf(first)).toBe(OLD)
  // A result is reused for as long as its lookup took.
  await sleep(performance.now() - startedMs + 5)

  lookup.mockImplementation((_, __, done) => lookupMs < Infinity && setTimeout(respond, lookupMs, done, NEW))
  expect(await addressOf(who === 'a new client' ? new HostAddresses(origin, () => {}) : first)).toBe(expected)
})

test('serve-stale: a new client also waits for a lookup that an earlier client has given up on', async () => {
  const origin = 'http://given-up.test'
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((_, __, done) => setImmediate(respond, done, OLD))
  onTestFinished(() => lookup.mockRestore())
  const startedMs = performance.now()
  const earlier = new HostAddresses(origin, () => {})
  await addressOf(earlier)
  await sleep(performance.now() - startedMs + 5)

  let finish
  lookup.mockImplementation((_, __, done) => (finish = done))
  expect(await addressOf(earlier)).toBe(OLD)
  const address = addressOf(new HostAddresses(origin, () => {}))
  setTimeout(respond, 80, finish, NEW)
  expect(await address).toBe(NEW)
})
