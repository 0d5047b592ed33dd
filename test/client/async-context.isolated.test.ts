// Tests that background requests do not extend the trace of the call that happened to start them, and that the
// application's own requests and callbacks keep their context.
import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import { scriptedWorld } from './scripted-world.ts'

const trace = new AsyncLocalStorage<string>()
const onProblem = () => {}

/** Records the context of each request. `fault` replaces the successful responses. */
function traced(options = {}) {
  const world = Object.assign(scriptedWorld({ followAdvertised: 'verified', ...options }), {
    seen: [],
    fault: undefined,
  })
  world.react = (sent) => {
    world.seen.push({ what: sent.what, context: trace.getStore() })
    return world.fault?.(sent) ?? 10
  }
  return world
}

const STARTS = {
  discovery: (client) => client.get('key'),
  lease: (client) => client.lease({ ttlMs: 60_000 }),
  registration: (client) => client.keepRegistered('me', '', { onProblem }).ready,
  watch: (client) => client.watch({ prefix: 'a', onProblem }).next(),
  mirror: (client) => client.mirror('a', { onProblem }).ready,
  settings: (client) => client.settings('a/', { size: 1 }, { onProblem }),
  listener: async (client) => client.on('leader', onProblem),
  candidate: async (client) => client.election('a').lead('me', onProblem, { onProblem }),
}

test.each(Object.entries(STARTS))('background requests of a %s leave the context that started it', async (_, start) => {
  const world = traced()
  trace.run('first', () => void start(world.client).catch(onProblem))
  await world.pass(500)
  world.seen = []
  for (const code of ['NO_LEADER', 'LEASE_NOT_FOUND', 'COMPACTED', undefined]) {
    world.fault = () => code && { code }
    world.breakStreams()
    await world.pass(16_000)
  }
  expect(world.seen.length).toBeGreaterThan(0)
  expect(world.seen.filter(({ context }) => context !== undefined)).toEqual([])
})

test.each([{}, { inflightMax: 2, waitingMax: 100 }])(
  'continuous load leaves its first context, with %o',
  async (options) => {
    const world = traced(options)
    for (let call = 0; call < 40; call++) {
      trace.run(`call ${call}`, () => void world.client.get('key'))
      await world.pass(4)
    }
    await world.pass(500)
    const contexts = world.seen.map(({ context }) => context).filter((context) => context !== undefined)
    expect(contexts).toEqual([...new Set(contexts)])
  },
)

test('every attempt of a call is sent in its context', async () => {
  const world = traced({ followAdvertised: false })
  world.fault = () => (world.seen.length === 1 ? 'refused' : undefined)
  for (const name of ['first', 'second']) await world.time(trace.run(name, () => world.client.get('key')))
  expect(world.seen.map(({ context }) => context)).toEqual(['first', 'first', 'second'])
})

test('callbacks run in the context that created their object', async () => {
  const world = traced()
  const contexts = {}
  const note = (name) => () => void (contexts[name] = trace.getStore())
  trace.run('listener', () => world.client.on('connect', note('listener')))
  await world.pass(500)
  trace.run('mirror', () => world.client.mirror('a', { onProblem: note('mirror') }))
  const leasing = trace.run('lease', () => world.client.lease({ ttlMs: 9_000 }))
  await world.pass(500)
  ;(await leasing).signal.addEventListener('abort', note('lease'))
  world.fault = () => ({ code: 'NO_LEADER' })
  world.breakStreams()
  await world.pass(10_000)
  expect(contexts).toEqual({ listener: 'listener', mirror: 'mirror', lease: 'lease' })
})
