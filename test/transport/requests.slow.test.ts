// Tests that forwards are sent at most once and get exactly one accurate result, and that control requests complete or
// time out.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { ForwardResponse } from '../../src/node/ports.ts'
import {
  ENCRYPTED,
  waitForControlChannel,
  forward,
  TestCluster,
  until,
  type NodeOptions,
  type TestNode,
} from './support/network.ts'

let cluster: TestCluster

beforeEach(async () => {
  cluster = await TestCluster.open(2, ENCRYPTED)
})

afterEach(() => cluster.close())

const startBoth = async (options: NodeOptions = {}): Promise<[TestNode, TestNode]> => {
  const [one, two] = await cluster.startAll(options)
  return [one!, two!]
}

describe('forward', () => {
  test('arrives intact with its number and sender, and gets a response', async () => {
    const [one, two] = await startBoth()
    const seen: unknown[] = []
    two.handlers.onForward = (from, number, commands, answer) => {
      seen.push([from.name, from.boot, number, Buffer.from(commands).toString()])
      answer({ kind: 'proposed', id: { term: 5, index: Number.MAX_SAFE_INTEGER } })
    }
    const answer = await forward(one.transport, two.id, 2 ** 53 - 1, Buffer.from('commands'))
    expect(answer).toEqual({ kind: 'proposed', id: { term: 5, index: Number.MAX_SAFE_INTEGER } })
    expect(seen).toEqual([['n1', 1_001, 2 ** 53 - 1, 'commands']])
  })

  test('carries the term in which it may be proposed, if it has one', async () => {
    const [one, two] = await startBoth()
    const terms: unknown[] = []
    two.handlers.onForward = (_from, number, _commands, answer, term) => {
      terms.push(term)
      answer({ kind: 'proposed', id: { term: 1, index: number } })
    }
    const send = (term?: number) =>
      new Promise((resolve) => one.transport.forward(two.id, 1, Buffer.from('x'), resolve, term))
    await forward(one.transport, two.id, 1, Buffer.from('x'))
    await send(2 ** 53 - 1)
    await send()
    expect(terms).toEqual([undefined, 2 ** 53 - 1, undefined])
  })

  test('returns not-proposed with its code and detail', async () => {
    const [one, two] = await startBoth()
    two.handlers.onForward = (_from, _number, _commands, answer) =>
      answer({ kind: 'not-proposed', code: 'NO_LEADER', detail: 'ask n3' })
    const answer = await forward(one.transport, two.id, 1, Buffer.from('x'))
    expect(answer).toEqual({ kind: 'not-proposed', code: 'NO_LEADER', detail: 'ask n3' })
  })

  const rejection = { kind: 'not-proposed', code: 'OVERLOADED', detail: 'Full.', positions: [0, 2, 3, 4] } as const

  test.each([
    ['long-keys', 'long-keys'],
    ['of-a-later-release', undefined],
  ])('returns the rejected positions, and the limit %s as %s', async (sent, limit) => {
    const [one, two] = await startBoth()
    two.handlers.onForward = (_from, _number, _commands, answer) => answer({ ...rejection, limit: sent as never })
    expect(await forward(one.transport, two.id, 1, Buffer.from('x'))).toEqual({ ...rejection, limit })
  })

  test('matches out-of-order responses to their requests', async () => {
    const [one, two] = await startBoth()
    const held: { number: number; answer: (answer: ForwardResponse) => void }[] = []
    two.handlers.onForward = (_from, number, _commands, answer) => void held.push({ number, answer })
    const asked = [1, 2, 3].map((number) => forward(one.transport, two.id, number, Buffer.from('x')))
    await until('all three arrive', () => held.length === 3)
    for (const { number, answer } of held.reverse()) answer({ kind: 'proposed', id: { term: 1, index: number * 10 } })
    expect(await Promise.all(asked)).toEqual(
      [10, 20, 30].map((index) => ({ kind: 'proposed', id: { term: 1, index } })),
    )
  })

  test('reports unsent asynchronously if there is no connection', async () => {
    const one = await cluster.start(1)
    let isReturned = false
    const answer = new Promise<ForwardResponse>((resolve) => {
      one.transport.forward(cluster.members[1]!.id, 1, Buffer.from('x'), (told) => {
        expect(isReturned).toBe(true)
        resolve(told)
      })
    })
    isReturned = true
    expect(await answer).toEqual({ kind: 'unsent' })
    expect(await forward(one.transport, 'ffffffffffffffff', 1, Buffer.from('x'))).toEqual({ kind: 'unsent' })
  })

  test('reports pending forwards as lost when the link breaks, and later ones as unsent', async () => {
    const [one, two] = await startBoth()
    two.handlers.onForward = () => two.proxy.cutAll()
    expect(await forward(one.transport, two.id, 1, Buffer.from('x'))).toEqual({ kind: 'lost' })
    two.proxy.target = 0
    await until('it is down', () => one.transport.hello(two.id) === undefined)
    expect(await forward(one.transport, two.id, 2, Buffer.from('x'))).toEqual({ kind: 'unsent' })
  })

  test('reports lost if the link breaks after the socket write but before delivery', async () => {
    const [one, two] = await startBoth()
    let received = 0
    two.handlers.onForward = () => received++
    two.proxy.filter = (_pair, direction, piece) => !(direction === 'forward' && piece.length > 10_000)
    expect(await forward(one.transport, two.id, 1, Buffer.alloc(10_000))).toEqual({ kind: 'lost' })
    expect(received).toBe(0)
  })

  test('reports lost if the link breaks within a large batch, and delivers no part of it', async () => {
    const [one, two] = await startBoth()
    let received = 0
    two.handlers.onForward = () => received++
    let passed = 0
    two.proxy.filter = (_pair, direction, piece) => direction === 'back' || (passed += piece.length) < 200_000
    expect(await forward(one.transport, two.id, 1, Buffer.alloc(1_000_000))).toEqual({ kind: 'lost' })
    expect(received).toBe(0)
  })

  test('reports lost if the link breaks before the response, even though it was proposed', async () => {
    const [one, two] = await startBoth()
    let received = 0
    two.handlers.onForward = (_from, _number, _commands, answer) => {
      received++
      two.proxy.filter = (_pair, direction) => direction === 'forward'
      answer({ kind: 'proposed', id: { term: 1, index: 1 } })
    }
    expect(await forward(one.transport, two.id, 1, Buffer.from('x'))).toEqual({ kind: 'lost' })
    expect(received).toBe(1)
  })

  test('reports queued forwards as unsent and started ones as lost when the link breaks', async () => {
    const [one, two] = await startBoth({ limits: { silenceMsMax: 60_000 } })
    const received = new Set<number>()
    two.handlers.onForward = (_from, number) => received.add(number)
    two.proxy.hold(true)
    const asked = Array.from({ length: 30 }, (_, at) => forward(one.transport, two.id, at, Buffer.alloc(1_000_000)))
    await until('some of it has left', () => one.transport.stats()['forwards_sent'] === 30)
    two.proxy.cutAll()
    const kinds = (await Promise.all(asked)).map(({ kind }) => kind)
    const lost = kinds.filter((kind) => kind === 'lost').length
    expect(kinds.slice(lost)).toEqual(Array.from({ length: 30 - lost }, () => 'unsent'))
    expect(kinds.at(-1)).toBe('unsent')
    for (const number of received) expect(kinds[number]).toBe('lost')
    two.proxy.hold(false)
  })

  test('is rejected before sending if too many requests or bytes are pending', async () => {
    const [one, two] = await startBoth({ limits: { forwardsMax: 3, forwardBytesMax: 10_000 } })
    two.handlers.onForward = () => {}
    for (let number = 0; number < 3; number++) void forward(one.transport, two.id, number, Buffer.from('x'))
    expect(await forward(one.transport, two.id, 3, Buffer.from('x'))).toMatchObject({
      kind: 'not-proposed',
      code: 'OVERLOADED',
      limit: 'forwarded-writes',
    })
    expect(await forward(two.transport, one.id, 3, Buffer.alloc(10_001))).toMatchObject({ code: 'OVERLOADED' })
    expect(await forward(two.transport, one.id, 3, Buffer.alloc(5_000_000))).toMatchObject({ code: 'VALUE_TOO_LARGE' })
    expect(one.transport.stats()['forwards_overloaded']).toBe(1)
  })

  test.each([
    ['number', { forwardsMax: 2 }, 10],
    ['bytes', { forwardBytesMax: 2_500 }, 1_000],
  ])('regains its full limit of %s after responses and after a broken link', async (_what, limits, size) => {
    const [one, two] = await startBoth({ limits })
    const answers: ((answer: ForwardResponse) => void)[] = []
    two.handlers.onForward = (_from, _number, _commands, answer) => answers.push(answer)
    for (let round = 0; round < 4; round++) {
      const asked = [1, 2].map((number) => forward(one.transport, two.id, number, Buffer.alloc(size)))
      expect(await forward(one.transport, two.id, 3, Buffer.alloc(size))).toMatchObject({ code: 'OVERLOADED' })
      await until('both arrive', () => answers.length === 2)
      if (round % 2 === 0) for (const answer of answers) answer({ kind: 'proposed', id: { term: 1, index: 1 } })
      else two.proxy.cutAll()
      for (const { kind } of await Promise.all(asked)) expect(kind).toBe(round % 2 === 0 ? 'proposed' : 'lost')
      answers.length = 0
      await until('they are connected', () => one.handlers.up.has(two.id))
      await waitForControlChannel(one.transport, two.id)
    }
  })

  test('counts and drops a response that arrives after the link broke', async () => {
    const [one, two] = await startBoth()
    let late: ((answer: ForwardResponse) => void) | undefined
    two.handlers.onForward = (_from, _number, _commands, answer) => (late = answer)
    const asked = forward(one.transport, two.id, 1, Buffer.from('x'))
    await until('it arrives', () => late !== undefined)
    two.proxy.cutAll()
    expect(await asked).toEqual({ kind: 'lost' })
    await waitForControlChannel(one.transport, two.id)
    late!({ kind: 'proposed', id: { term: 1, index: 1 } })
    expect(two.transport.stats()['late_answers']).toBe(1)
  })
})

describe('control', () => {
  test('sends concurrent requests and responses as JSON', async () => {
    const [one, two] = await startBoth()
    two.handlers.onControl = async (from, kind, body) => ({ from: from.name, kind, body, nothing: null })
    const asked = [1, 2, 3].map((at) => one.transport.control(two.id, 'transfer', { to: `n${at}`, ключ: [at] }, 5_000))
    expect(await Promise.all(asked)).toEqual(
      [1, 2, 3].map((at) => ({ from: 'n1', kind: 'transfer', body: { to: `n${at}`, ключ: [at] }, nothing: null })),
    )
  })

  test('responds with null if the handler returns nothing', async () => {
    const [one, two] = await startBoth()
    two.handlers.onControl = async () => undefined
    expect(await one.transport.control(two.id, 'register', {}, 5_000)).toBeNull()
  })

  test('passes a handler error to the caller as text', async () => {
    const [one, two] = await startBoth()
    two.handlers.onControl = async () => {
      throw new Error('this member holds another incarnation')
    }
    await expect(one.transport.control(two.id, 'register', {}, 5_000)).rejects.toThrow(
      'this member holds another incarnation',
    )
  })

  test('rejects on timeout and drops the late response', async () => {
    const [one, two] = await startBoth()
    let answer: (() => void) | undefined
    two.handlers.onControl = () =>
      new Promise((resolve) => {
        answer = () => resolve('late')
      })
    await expect(one.transport.control(two.id, 'cluster', null, 20)).rejects.toThrow('n2 did not respond within 20 ms')
    await until('the question arrived', () => answer !== undefined)
    answer!()
    await until('it is counted', () => one.transport.stats()['late_answers'] === 1)
  })

  test('rejects immediately if there is no connection', async () => {
    const one = await cluster.start(1)
    await expect(one.transport.control(cluster.members[1]!.id, 'cluster', null, 5_000)).rejects.toThrow(
      'no connection to n2',
    )
  })

  test('rejects an oversized body on the sending side', async () => {
    const [one, two] = await startBoth()
    const large = 'x'.repeat(70_000)
    await expect(one.transport.control(two.id, 'cluster', large, 5_000)).rejects.toThrow('the limit is 65536')
    two.handlers.onControl = async () => large
    await expect(one.transport.control(two.id, 'cluster', null, 5_000)).rejects.toThrow('the response has 70002 bytes')
  })

  test('bounds pending requests on both sides', async () => {
    const [one, two] = await startBoth({ limits: { controlsMax: 2 } })
    two.handlers.onControl = () => new Promise(() => {})
    const open = [1, 2].map(() => one.transport.control(two.id, 'cluster', null, 60_000))
    await expect(one.transport.control(two.id, 'cluster', null, 60_000)).rejects.toThrow(
      '2 control requests to n2 are pending',
    )
    const broken = Promise.allSettled(open)
    two.proxy.cutAll()
    expect((await broken).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  })

  test('frees the slots of timed-out requests, while the peer rejects new ones until it has responded', async () => {
    const [one, two] = await startBoth({ limits: { controlsMax: 2 } })
    const answers: (() => void)[] = []
    two.handlers.onControl = () => new Promise((resolve) => answers.push(() => resolve('answered')))
    const ask = (timeoutMs = 60_000): Promise<unknown> => one.transport.control(two.id, 'cluster', null, timeoutMs)
    for (let round = 0; round < 3; round++) {
      const late = await Promise.allSettled([ask(20), ask(20)])
      expect(late.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
      await until('both are being answered', () => answers.length === 2)
      await expect(ask()).rejects.toThrow('too many control requests are pending')
      for (const answer of answers.splice(0)) answer()
      const asked = ask()
      await until('there is room', () => answers.length === 1)
      answers.pop()!()
      expect(await asked).toBe('answered')
    }
  })
})
