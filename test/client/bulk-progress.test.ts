// A queued call does not time out while the calls ahead of it succeed.
import { expect, test } from 'vitest'
import { scriptedWorld } from './scripted-world.ts'

const CALLS = {
  batched: (client) => client.get('key'),
  separate: (client) => client.put('key', ''),
}

/** One call at a time, each of which takes 400 ms. */
async function load(kind, count, { freezesAtMs = Infinity, timeoutMs } = {}) {
  const world = scriptedWorld({ nodes: ['a'], inflightMax: 1, waitingMax: 1_000, timeoutMs })
  world.react = ({ atMs }) => (atMs < freezesAtMs ? 400 : 'silent')
  const results = Promise.allSettled(Array.from({ length: count }, () => CALLS[kind](world.client)))
  const { ms } = await world.time(results)
  return {
    seconds: Math.round(ms / 1_000),
    done: (await results).filter(({ status }) => status === 'fulfilled').length,
  }
}

test.each(Object.keys(CALLS))('%s calls wait for as long as others succeed, up to 30 s', async (kind) => {
  expect(await load(kind, 50)).toEqual({ seconds: 20, done: 50 })
  expect(await load(kind, 100)).toEqual({ seconds: 30, done: expect.toBeOneOf([74, 75]) })
})

test.each(Object.keys(CALLS))('%s calls fail five seconds after the last success', async (kind) => {
  expect(await load(kind, 50, { freezesAtMs: 8_000 })).toEqual({ seconds: 13, done: 20 })
  expect(await load(kind, 50, { freezesAtMs: 0 })).toEqual({ seconds: 5, done: 0 })
})

test.each(Object.keys(CALLS))('progress does not extend the timeoutMs of %s calls', async (kind) => {
  expect(await load(kind, 50, { timeoutMs: 5_000 })).toEqual({ seconds: 5, done: 12 })
})
