// How each long-lived object behaves during and after a fault. test/system/recovery combines them at random.
import { describe, expect, onTestFinished, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

/** Changes to accounts wait for timers, so their tests need `realTime`. */
async function open({ nodes = 3, realTime = false } = {}) {
  const cluster = await testCluster({ nodes, seed: 1, realTime })
  onTestFinished(() => cluster.close())
  const problems = []
  const onProblem = (problem) => void problems.push(problem)
  /** Advances in short steps, so that the timers of the nodes stay accurate. */
  const pass = async (seconds) => {
    for (let second = 0; second < seconds; second++) await cluster.advance('1s')
  }
  const outage = async (seconds, during = () => {}) => {
    for (const name of ['n1', 'n2']) await cluster.kill(name)
    during()
    await pass(seconds)
    for (const name of ['n1', 'n2']) await cluster.restart(name)
  }
  return { cluster, client: cluster.client(), problems, onProblem, pass, outage }
}

function track(promise) {
  const tracked = { state: 'pending', value: undefined }
  promise.then(
    (value) => Object.assign(tracked, { state: 'resolved', value }),
    (error) => Object.assign(tracked, { state: error.code, value: error }),
  )
  return tracked
}

const tokensOf = ({ holder, queue }) => [holder, ...queue].map((entry) => entry?.token)

describe('a mirror', () => {
  test('reports a revision only once it has applied all of its changes', async () => {
    const { client, pass } = await open({ nodes: 1 })
    for (const key of ['a/1', 'a/2', 'a/3']) await client.put(key, '')
    const mirror = client.mirror('a/')
    await mirror.ready
    const seen = []
    mirror.onChange(() => seen.push(mirror.revision))
    const { revision } = await client.deleteRange({ prefix: 'a/' })
    await pass(1)
    expect([...seen, mirror.revision]).toEqual([revision - 1, revision - 1, revision, revision])
  })

  test.each([
    ['partition', 10],
    ['freeze', 14],
    ['silence', 14],
  ])('moves away from a node after %s, within %i s', async (fault, seconds) => {
    const { cluster, client, problems, onProblem, pass } = await open()
    const mirrors = Array.from({ length: 12 }, () => client.mirror('a/', { onProblem }))
    await pass(1)
    await cluster[fault]('leader')
    const written = cluster.client({ timeoutMs: 10_000 }).put('a/1', 'new')
    await pass(seconds)
    await written
    expect(mirrors.map((mirror) => [mirror.get('a/1')?.text(), mirror.state])).toEqual(
      mirrors.map(() => ['new', 'live']),
    )
    expect(problems).toEqual([])
  })

  test('shows and reports once that there is no quorum', async () => {
    const { cluster, client, problems, onProblem, pass } = await open()
    const mirror = client.mirror('a/', { onProblem })
    const states = [mirror.state]
    await mirror.ready
    for (const name of ['n1', 'n2']) await cluster.partition(name)
    for (let second = 0; second < 60; second++) {
      if (states.at(-1) !== mirror.state) states.push(mirror.state)
      if (second === 20) expect(problems).toHaveLength(1)
      if (second === 50) await cluster.heal()
      await pass(1)
    }
    expect(states).toEqual(['opening', 'live', 'recovering', 'degraded', 'live'])
    expect(problems.map(({ cause }) => cause.code)).toEqual(['NO_LEADER'])
    await mirror.close()
    expect([mirror.state, mirror.isCurrent, await mirror.ended]).toEqual(['ended', false, undefined])
  })

  test('reports listeners that throw or reject, and continues', async () => {
    const { cluster, client, problems, onProblem } = await open()
    const mirror = client.mirror('a/', { onProblem })
    const seen = []
    mirror.onChange(() => JSON.parse('{'))
    mirror.onChange(() => Promise.reject(new RangeError('async')))
    mirror.onChange(({ keyText }) => seen.push(keyText))
    await mirror.ready
    for (const key of ['a/1', 'a/2']) await client.put(key, '')
    await cluster.settled()
    expect(seen).toEqual(['a/1', 'a/2'])
    expect(problems.map(({ cause }) => cause.name)).toEqual(['SyntaxError', 'RangeError', 'SyntaxError', 'RangeError'])
  })

  test('reports a missing permission once, and catches up when it is restored', async () => {
    const { cluster, client, problems, onProblem, pass } = await open({ realTime: true })
    const admin = cluster.client({ token: (await client.auth.init()).token })
    const may = (...allow) => admin.auth.change({ roles: { reader: { grants: [{ prefix: 'a/', allow }] } } })
    await may('read')
    await admin.auth.change({ mode: 'enforce', accounts: { shop: { roles: ['reader'] } } })
    const mirror = cluster.client({ token: (await admin.auth.createToken('shop')).token }).mirror('a/', { onProblem })
    await mirror.ready
    await may()
    await admin.put('a/1', 'new')
    await pass(15)
    expect([mirror.state, problems.map(({ cause }) => cause.code)]).toEqual(['degraded', ['PERMISSION_DENIED']])
    await may('read')
    await pass(2)
    expect([mirror.state, mirror.get('a/1').text()]).toEqual(['live', 'new'])
  })

  test('of a closed client rejects instead of throwing', async () => {
    const { client } = await open({ nodes: 1 })
    await client.close()
    const mirror = client.mirror('a/')
    for (const promise of [mirror.ready, mirror.ended]) await expect(promise).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('fails to start during an outage, unless it waits for the cluster', async () => {
    const { client, onProblem, pass, outage } = await open()
    await client.put('a/1', 'value')
    let [plain, patient] = []
    await outage(20, () => {
      plain = client.mirror('a/', { onProblem })
      patient = client.mirror('a/', { waitForCluster: true, keysOnly: true, onProblem })
    })
    await expect(plain.ready).rejects.toMatchObject({ retryable: true })
    await expect(plain.ended).rejects.toMatchObject({ retryable: true })
    await pass(6)
    await patient.ready
    await client.put('a/2', 'value')
    await pass(1)
    expect([...patient].map(([key, entry]) => [key, entry.value.length])).toEqual([
      ['a/1', 0],
      ['a/2', 0],
    ])
  })
})

describe('a watch', () => {
  test('frees its slot when it is closed or aborted, even if it has unread events', async () => {
    const { cluster, client } = await open({ nodes: 1 })
    await client.put('a', '1')
    for (let round = 0; round < 22; round++) {
      const aborting = new AbortController()
      const closed = Array.from({ length: 50 }, () => client.watch({ key: 'a', initial: true }))
      for (let count = 0; count < 50; count++) client.watch({ key: 'a', initial: true, signal: aborting.signal })
      await cluster.settled()
      for (const watch of closed) watch.close()
      aborting.abort()
    }
    await (await client.lock('l')).release()
  })

  test('that is closed within a revision can be resumed without a gap', async () => {
    const { client } = await open({ nodes: 1 })
    for (const key of ['a/1', 'a/2']) await client.put(key, '')
    const { revision } = await client.deleteRange({ prefix: 'a/' })
    const watch = client.watch({ prefix: 'a/', revision })
    const seen = []
    for await (const { keyText } of watch) {
      seen.push(keyText)
      watch.close()
    }
    expect([seen, watch.revision]).toEqual([['a/1'], revision - 1])
  })

  test('continues its initial listing after an outage, without a duplicate', async () => {
    const { cluster, client, onProblem, pass } = await open()
    const keys = Array.from({ length: 1_200 }, (_, at) => `a/${1_000 + at}`)
    await Promise.all(keys.slice(0, 600).map((key) => client.put(key, '')))
    await Promise.all(keys.slice(600).map((key) => client.put(key, '')))
    const watch = client.watch({ prefix: 'a/', initial: true, onProblem })
    const seen = [(await watch.next()).value.keyText]
    const read = async () => {
      for await (const event of watch) {
        if (event.kind === 'sync') return
        seen.push(event.keyText)
      }
    }
    await cluster.isolate(client)
    const reading = track(read())
    await pass(20)
    expect(reading.state).toBe('pending')
    await cluster.heal()
    await pass(6)
    expect([reading.state, seen]).toEqual(['resolved', keys])
  })
})

describe('a waiter', () => {
  test.each(['kill', 'freeze', 'partition', 'silence'])('keeps its position through %s of each node', async (fault) => {
    const { cluster, client, pass } = await open()
    const held = await client.lock('l', { ttlMs: 600_000 })
    const waiters = [1, 2, 3].map(() => track(cluster.client().lock('l')))
    await pass(1)
    const tokens = tokensOf(await client.lockInfo('l'))
    for (const name of ['n1', 'n2', 'n3']) {
      await cluster[fault](name)
      await pass(20)
      await (fault === 'kill' ? cluster.restart(name) : cluster.heal())
    }
    const other = cluster.client()
    expect(tokensOf(await other.lockInfo('l'))).toEqual(tokens)
    void held.release()
    await pass(5)
    expect(waiters.map(({ value }) => value?.token).filter(Boolean)).toEqual([tokens[1]])
  })

  test('keeps its position through an outage that is longer than its TTL', async () => {
    const { cluster, client, onProblem, pass, outage } = await open()
    const held = [
      await client.lock('l', { ttlMs: 600_000 }),
      await client.semaphore('s', 1).acquire({ ttlMs: 600_000 }),
    ]
    const waiters = [
      track(cluster.client().lock('l', { onProblem })),
      track(cluster.client().semaphore('s', 1).acquire({ onProblem })),
    ]
    await pass(1)
    const entries = async () => [
      await client.lockInfo('l'),
      (await client.page({ prefix: 's/' })).entries.map(({ key }) => key),
    ]
    const before = await entries()
    await outage(40)
    await pass(20)
    expect(await entries()).toEqual(before)
    for (const one of held) await one.release()
    await pass(1)
    expect(waiters.map(({ state }) => state)).toEqual(['resolved', 'resolved'])
  })

  test('joins again after its entry has expired', async () => {
    const { cluster, client, onProblem, pass } = await open()
    const held = [await client.lock('l'), await client.semaphore('s', 1).acquire()]
    const far = cluster.client()
    const waiters = [track(far.lock('l', { onProblem })), track(far.semaphore('s', 1).acquire({ onProblem }))]
    await pass(1)
    await cluster.isolate(far)
    await pass(20)
    expect([(await client.lockInfo('l')).queue, await client.count({ prefix: 's/' })]).toEqual([[], 1])
    await cluster.heal()
    await pass(5)
    for (const one of held) await one.release()
    await pass(1)
    expect(waiters.map(({ state }) => state)).toEqual(['resolved', 'resolved'])
  })

  test('is behind dead waiters for one TTL, however many there are', async () => {
    const { cluster, client, pass } = await open()
    const held = await client.lock('l')
    const dead = cluster.client()
    for (let count = 0; count < 5; count++) track(dead.lock('l', { onProblem: () => {} }))
    await pass(1)
    const live = track(client.lock('l'))
    await cluster.isolate(dead)
    await pass(10)
    await held.release()
    await pass(5)
    expect(live.state).toBe('resolved')
  })

  test('leaves nothing behind, whenever it is aborted or its client is closed', async () => {
    const { cluster, client } = await open()
    for (let turns = 0; turns < 60; turns++)
      for (const how of ['abort', 'close']) {
        const held = await client.lock('l')
        const [own, aborting] = [cluster.client(), new AbortController()]
        const waiting = own.lock('l', { signal: aborting.signal }).catch((error) => error)
        const releasing = held.release()
        for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve))
        if (how === 'abort') aborting.abort()
        else await own.close()
        const [outcome] = await Promise.all([waiting, releasing])
        if (outcome instanceof Error) expect(outcome.outcome).toBe('not-applied')
        else await client.revokeLease((await client.lockInfo('l')).holder.lease)
        expect(await client.leases(), `${how} after ${turns} turns`).toEqual([])
        await own.close()
      }
  })

  test('is not queued again by a request that a frozen node executes after the release', async () => {
    const { cluster, client, pass } = await open()
    await client.put('opens', 'the session')
    const frozen = await cluster.freeze('leader')
    const waiting = track(client.lock('l', { ttlMs: 3_600_000 }))
    await pass(10)
    await waiting.value.release()
    await cluster.thaw(frozen)
    await pass(10)
    expect(await client.lockInfo('l')).toEqual({ holder: undefined, queue: [] })
  })

  test('that is aborted during an outage is removed afterwards', async () => {
    const { client, pass, outage } = await open()
    await client.lock('l', { ttlMs: 600_000 })
    const aborting = new AbortController()
    const waiting = track(client.lock('l', { ttlMs: 600_000, signal: aborting.signal }))
    await pass(1)
    await outage(20, () => aborting.abort())
    expect([waiting.state, waiting.value.outcome]).toEqual(['ABORTED', 'unknown'])
    await pass(6)
    expect((await client.lockInfo('l')).queue).toEqual([])
  })

  test('acquires the lock on a cluster that needs most of timeoutMs for each request', async () => {
    const { cluster, client, onProblem, pass } = await open()
    for (const name of ['n1', 'n2', 'n3']) cluster.slow(name, 100)
    const waiting = track(client.lock('l', { timeoutMs: 1_000, onProblem }))
    await pass(6)
    expect(waiting.value).toMatchObject({ token: 1 })
  })

  test('reports a TTL that is too short for the cluster', async () => {
    const { cluster, client, problems, onProblem, pass } = await open()
    for (const name of ['n1', 'n2', 'n3']) cluster.slow(name, 5)
    track(client.semaphore('s', 1).acquire({ ttlMs: 20, onProblem }))
    await pass(10)
    expect(problems.map(({ message }) => message)).toEqual([expect.stringContaining('try a longer ttlMs')])
  })

  test('that has failed during an outage holds no slot while its entry is being removed', async () => {
    const { cluster, client, pass } = await open()
    await Promise.all([client.put('opens', 'the session'), pass(1)])
    for (const name of ['n1', 'n2', 'n3']) await cluster.freeze(name)
    const calls = Array.from({ length: 1_000 }, (_, at) => track(client.lock(`l${at}`, { waitMs: 0, timeoutMs: 300 })))
    await pass(1)
    expect(new Set(calls.map(({ value }) => value.outcome))).toEqual(new Set(['unknown']))
    client.watch({ key: 'k' }).close()
  })

  test('gives up after waitMs, and is then no longer in the queue', async () => {
    const { client, pass } = await open()
    await client.lock('l')
    const waiting = track(client.lock('l', { waitMs: 7_500 }))
    await pass(7)
    expect(waiting.state).toBe('pending')
    await pass(1)
    expect([waiting.state, waiting.value.outcome]).toEqual(['LOCKED', 'not-applied'])
    expect((await client.lockInfo('l')).queue).toEqual([])
  })

  test('keeps its position while the test kit skips half a day', async () => {
    const { cluster, client } = await open()
    const held = await client.lock('l')
    const waiting = track(cluster.client().lock('l'))
    await cluster.settled()
    const before = await client.lockInfo('l')
    const { commitIndex } = await client.status()
    await cluster.advance('12h')
    expect(await client.lockInfo('l')).toEqual(before)
    expect((await client.status()).commitIndex - commitIndex).toBeLessThan(200)
    expect(held.signal.aborted).toBe(false)
    await held.release()
    await cluster.settled()
    expect(waiting.state).toBe('resolved')
  })
})

describe('a registration', () => {
  test('starts during an outage, replaces a lost lease, and is deleted by close', async () => {
    const { client, onProblem, pass, outage } = await open()
    let registration
    await outage(20, () => (registration = client.keepRegistered('s/1', 'here', { onProblem })))
    await pass(6)
    await registration.ready
    const { lease } = await client.get('s/1')
    await outage(30)
    await pass(20)
    expect([(await client.get('s/1')).lease, registration.isRegistered]).toEqual([lease, true])
    await client.revokeLease(lease)
    await pass(6)
    expect((await client.get('s/1')).text()).toBe('here')
    await registration.close()
    expect([await client.get('s/1'), await client.leases(), registration.isRegistered]).toEqual([undefined, [], false])
  })

  test.each([
    ['deleted', (client) => client.delete('s/1')],
    ['deleted with its prefix', (client) => client.deleteRange({ prefix: 's/' })],
    ['overwritten with a short TTL', (client) => client.put('s/1', 'other', { ttlMs: 1 })],
  ])('writes its key again within a third of the TTL if it was %s', async (_, remove) => {
    const { client, problems, onProblem, pass } = await open()
    const registration = client.keepRegistered('s/1', 'here', { onProblem })
    await registration.ready
    await remove(client)
    await pass(6)
    expect([(await client.get('s/1'))?.text(), registration.isRegistered, problems]).toEqual(['here', true, []])
  })

  test.each(['running', 'disconnected'])(
    'leaves its key to a process that replaced it while it was %s',
    async (was) => {
      const { cluster, client, problems, onProblem, pass } = await open()
      const [oldClient, newClient] = [cluster.client(), cluster.client()]
      const old = oldClient.keepRegistered('s/1', 'old', { onProblem })
      await old.ready
      if (was === 'disconnected') await cluster.isolate(oldClient).then(() => pass(20))
      const replacement = newClient.keepRegistered('s/1', 'new', { onProblem })
      await replacement.ready
      const { revision } = await client.get('s/1')
      await cluster.heal()
      await pass(60)
      expect(await client.get('s/1')).toMatchObject({ revision })
      expect([old.isRegistered, replacement.isRegistered]).toEqual([false, true])
      expect(problems.filter(({ message }) => message.includes('was replaced by another writer'))).toHaveLength(1)
      await newClient.close()
      await pass(6)
      expect([(await client.get('s/1'))?.text(), old.isRegistered]).toEqual(['old', true])
    },
  )

  test('supervises its key with only the permission to write it', async () => {
    const { cluster, client, problems, onProblem } = await open({ realTime: true })
    const admin = cluster.client({ token: (await client.auth.init()).token })
    const roles = { writer: { grants: [{ prefix: 's/', allow: ['write'] }] } }
    await admin.auth.change({ mode: 'enforce', roles, accounts: { web: { roles: ['writer'] } } })
    const { token } = await admin.auth.createToken('web')
    const registration = cluster.client({ token }).keepRegistered('s/1', 'here', { ttlMs: 1_500, onProblem })
    await registration.ready
    await admin.put('s/1', 'other')
    await expect.poll(() => registration.isRegistered).toBe(false)
    await admin.delete('s/1')
    await expect.poll(async () => (await admin.get('s/1'))?.text()).toBe('here')
    expect(problems.map(({ message }) => message)).toEqual([expect.stringContaining('was replaced')])
  })

  test('reports and ends if its first write is not permitted', async () => {
    const { cluster, client, problems, onProblem } = await open({ realTime: true })
    const admin = cluster.client({ token: (await client.auth.init()).token })
    await admin.auth.change({ mode: 'enforce' })
    const registration = client.keepRegistered('s/1', '', { onProblem })
    await expect(registration.ready).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await registration.close()
    expect(problems.map(({ cause }) => cause.code)).toEqual(['UNAUTHENTICATED'])
  })
})

describe('a candidacy', () => {
  test('leads again soon after an outage', async () => {
    const { cluster, client, onProblem, pass } = await open()
    const terms = []
    const candidacy = client.election('e').lead('me', (leadership) => terms.push(leadership), { onProblem })
    await pass(1)
    for (const name of ['n1', 'n2']) await cluster.kill(name)
    await pass(20)
    expect(candidacy.isLeader).toBe(false)
    for (const name of ['n1', 'n2']) await cluster.restart(name)
    await pass(6)
    expect([candidacy.isLeader, ...terms.map(({ signal }) => signal.aborted)]).toEqual([true, true, false])
    await candidacy.close()
    expect([terms[1].signal.aborted, await client.election('e').leader()]).toEqual([true, undefined])
  })

  test('whose function throws reports it and lets the next candidate lead', async () => {
    const { cluster, client, problems, onProblem, pass } = await open()
    const failing = client.election('e').lead('bad', () => Promise.reject(new Error('bug')), { onProblem })
    await pass(3)
    expect(problems.length, 'it backs off').toBeLessThan(12)
    const other = cluster
      .client()
      .election('e')
      .lead('good', () => {})
    await pass(30)
    expect([failing.isLeader, other.isLeader]).toEqual([false, true])
    expect(new Set(problems.map(({ cause }) => cause.message))).toEqual(new Set(['bug']))
  })
})

test('closing a client removes its waiters, registrations and candidacies', async () => {
  const { cluster, client, problems, onProblem, pass } = await open()
  const held = [await client.lock('l'), await client.semaphore('s', 1).acquire()]
  const own = cluster.client()
  const waiters = [track(own.lock('l')), track(own.semaphore('s', 1).acquire())]
  own.keepRegistered('r', '', { onProblem })
  for (const value of ['leader', 'standby']) own.election('e').lead(value, () => {}, { onProblem })
  await pass(1)
  expect(await client.leases()).toHaveLength(7)
  await own.close()
  for (const one of held) await one.release()
  expect([await client.leases(), waiters.map(({ state }) => state), problems]).toEqual([[], ['CLOSED', 'CLOSED'], []])
})

test('closing a client removes its registration although its last leader is frozen', async () => {
  const { cluster, client, problems, onProblem, pass } = await open()
  await client.keepRegistered('r', '', { ttlMs: 120_000, onProblem }).ready
  for (let count = 0; count < 3; count++) await client.get('r')
  await cluster.freeze('leader')
  const closing = client.close()
  await pass(2)
  await closing
  await cluster.heal()
  expect([await cluster.client().get('r'), problems]).toEqual([undefined, []])
})

test.each(['kill', 'partition'])('a client that knows only one node finds the others after its %s', async (fault) => {
  const { cluster, onProblem, pass } = await open()
  for (const name of ['n2', 'n3']) await cluster.kill(name)
  const client = cluster.client({ followAdvertised: false })
  const mirror = client.mirror('a/', { waitForCluster: true, onProblem })
  // Each failure doubles the time for which a node that has never responded is avoided.
  for (let count = 0; count < 100; count++) track(client.version())
  await pass(10)
  await cluster[fault]('n1')
  for (const name of ['n2', 'n3']) await cluster.restart(name)
  await pass(12)
  expect(mirror.state).toBe('live')
})

test('the client reports that there is no leader when the quorum is lost', async () => {
  const { cluster, client, pass } = await open()
  const names = []
  client.on('leader', ({ name }) => names.push(name))
  await pass(2)
  const { leader } = cluster
  await cluster.kill('follower')
  await cluster.kill(leader)
  await pass(10)
  expect([names, client.leaderName, client.isConnected]).toEqual([[leader, undefined], undefined, true])
})
