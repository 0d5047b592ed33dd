// Tests getJson, getMany, withLock, prefix arguments, lost fences, and text access to keys and election values.
import { inspect } from 'node:util'
import { describe, expect, test, vi } from 'vitest'
import { op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

const start = () => testCluster({ seed: expect.getState().currentTestName })

async function collect(items) {
  const found = []
  for await (const item of items) found.push(item)
  return found
}

const keysOf = async (listing) => (await collect(listing)).map(({ key }) => key)

const port = {
  '~standard': {
    validate: async (value) =>
      typeof value.port === 'number'
        ? { value: { host: 'localhost', ...value } }
        : { issues: [{ message: 'must be a number', path: ['port'] }] },
  },
}

describe('getJson', () => {
  test('parses the value, and distinguishes null from a missing key', async () => {
    await using cluster = await start()
    const client = cluster.client()
    const { revision } = await client.putJson('a', { port: 1 })
    await client.putJson('a', null)
    expect(await client.getJson('a')).toBeNull()
    expect(await client.getJson('a', { revision })).toEqual({ port: 1 })
    expect(await client.getJson('missing', { schema: port })).toBeUndefined()
  })

  test('returns the output of the schema, or rejects with its issues', async () => {
    await using cluster = await start()
    const client = cluster.client()
    await client.putJson('a', { port: 1 })
    expect(await client.getJson('a', { schema: port })).toEqual({ host: 'localhost', port: 1 })
    const { revision } = await client.putJson('a', { port: '1' })
    await expect(client.getJson('a', { schema: port })).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      message: 'getJson failed: the value of a does not match the schema: port: must be a number',
      details: { revision, issues: [{ path: ['port'] }] },
    })
  })

  test('does not disclose an invalid value in its error', async () => {
    await using cluster = await start()
    const client = cluster.client()
    await client.put('a', 's3cret')
    const error = await client.getJson('a').catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'INVALID_VALUE' })
    expect(inspect(error, { depth: null })).not.toContain('s3cret')
  })

  test('rejects values that are not JSON, and misplaced schemas', async () => {
    await using cluster = await start()
    const client = cluster.client()
    for (const value of ['{', Uint8Array.of(0xff)]) {
      await client.put('a', value)
      await expect(client.getJson('a')).rejects.toMatchObject({ code: 'INVALID_VALUE', retryable: false })
    }
    await expect(client.getJson('a', port as never)).rejects.toThrow('getJson(key, { schema })')
    await expect(client.getJson('a', { schema: {} } as never)).rejects.toThrow('Standard Schema')
  })
})

describe('JSON in transactions', () => {
  const doubled = {
    '~standard': { validate: (value) => (value > 0 ? { value: 2 * value } : { issues: [{ message: 'too small' }] }) },
  }

  test('tx.getJson sees buffered writes, and its key is checked at the commit', async () => {
    await using cluster = await start()
    const client = cluster.client()
    const result = await client.transaction(async (tx) => {
      const before = await tx.getJson<number>('a')
      if (before === undefined) await cluster.client().putJson('a', 80)
      tx.putJson('b', { port: before ?? 0 })
      return tx.getJson('b', { schema: port })
    })
    expect(result).toEqual({ host: 'localhost', port: 80 })
  })

  test('an invalid value in tx.getJson prevents the commit', async () => {
    await using cluster = await start()
    const client = cluster.client()
    const running = client.transaction(async (tx) => {
      tx.putJson('a', {})
      await tx.getJson('a', { schema: port })
    })
    await expect(running).rejects.toMatchObject({ code: 'INVALID_VALUE', outcome: 'not-applied' })
    expect(await client.get('a')).toBeUndefined()
  })

  test('op.getJson reads what op.putJson wrote', async () => {
    await using cluster = await start()
    const steps = [
      op.putJson('a', 2),
      op.get('a'),
      op.getJson('a'),
      op.getJson('a', { schema: doubled }),
      op.getJson('b'),
    ]
    const { results } = await cluster
      .client()
      .txn()
      .then(...steps)
      .commit()
    expect(results).toMatchObject([{ created: true }, { contentType: 'application/json' }, 2, 4, undefined])
  })

  test.each([
    ['{', undefined, 'is not valid JSON'],
    ['0', doubled, 'too small'],
    ['null', port, 'synchronous schema'],
  ])('op.getJson of %s fails, and says that the writes were applied', async (value, schema, problem) => {
    await using cluster = await start()
    const client = cluster.client()
    const txn = client.txn().then(op.put('a', value), op.getJson('a', { schema }))
    const message = expect.stringMatching(`was committed.*${problem}`)
    await expect(txn.commit()).rejects.toMatchObject({ code: 'INVALID_VALUE', outcome: 'unknown', message })
    expect((await client.get('a')).text()).toBe(value)
  })
})

describe('getMany', () => {
  test('returns entries in the order of the keys', async () => {
    await using cluster = await start()
    const client = cluster.client({ name: 'ada' })
    const { revision } = await client.put('a', '1')
    await client.put('b', '2')
    const found = await client.getMany(['b', 'missing', 'a', 'b'])
    expect(found.map((entry) => entry?.text())).toEqual(['2', undefined, '1', '2'])
    expect(found[0].modifiedBy).toBe('ada')
    expect((await client.getMany(['b', 'a'], { revision })).map((entry) => entry?.text())).toEqual([undefined, '1'])
    expect(await client.getMany([])).toEqual([])
    await expect(client.getMany(['a', ''])).rejects.toMatchObject({ code: 'KEY_REQUIRED' })
    await expect(client.getMany('a' as never)).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
  })

  test('reads more keys than inflightMax', async () => {
    await using cluster = await start()
    const client = cluster.client({ inflightMax: 2 })
    const keys = ['a', 'b', 'c', 'd', 'e']
    for (const key of keys) await client.put(key, key)
    for (const options of [{}, { revision: client.lastRevision }])
      expect((await client.getMany(keys, options)).map((entry) => entry?.text())).toEqual(keys)
  })

  test('applies one timeout to all chunks', async () => {
    await using cluster = await start()
    const client = cluster.client({ inflightMax: 1 })
    await client.get('a')
    cluster.slow('leader', '20ms')
    const reading = client.getMany(Array(50).fill('a'), { timeoutMs: 300 }).catch((error: unknown) => error)
    await cluster.advance('400ms')
    expect(await Promise.race([reading, cluster.settled()])).toMatchObject({ code: 'TIMEOUT' })
  })

  test.each(['linearizable', 'stale'] as const)('reads one revision across requests (%s)', async (consistency) => {
    await using cluster = await start()
    const writer = cluster.client()
    // Each key is read in a separate request, so that writes can come in between.
    const reader = cluster.client({ inflightMax: 1, waitingMax: 100, readFrom: 'any' })
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    await writer.put('constant', 'x')
    const write = (round) =>
      writer
        .txn()
        .then(...keys.map((key) => (round % 3 === 0 ? op.delete(key) : op.put(key, String(round)))))
        .commit()
    await write(1)
    await cluster.settled()
    const writing = (async () => {
      for (let round = 2; round < 60; round++) await write(round)
    })()
    let overtaken = 0
    for (let round = 0; round < 8; round++) {
      const found = await reader.getMany([...keys, 'constant'], { consistency })
      const { storeRevision } = found.pop()
      const expected = await writer.get('a', { revision: storeRevision })
      expect(found.map((entry) => entry?.text())).toEqual(keys.map(() => expected?.text()))
      if (reader.lastRevision > storeRevision) overtaken++
    }
    await writing
    expect(overtaken).toBeGreaterThan(0)
  })
})

describe('range arguments', () => {
  test('list applies its second argument after an options object', async () => {
    await using cluster = await start()
    const client = cluster.client()
    for (const key of ['a', 'p/1', 'p/2']) await client.put(key, '')
    expect(await keysOf(client.list({ prefix: 'p/' }, { limit: 1 }))).toEqual(['p/1'])
    expect(await keysOf(client.list({}, { limit: 1 }))).toEqual(['a'])
    expect(await keysOf(client.list({ prefix: 'p/' }, { prefix: undefined }))).toEqual(['p/1', 'p/2'])
    expect(() => client.list({}, { limt: 1 } as never)).toThrow('unknown option limt')
  })

  test.each(['page', 'scan', 'watch', 'deleteRange'] as const)('%s suggests { prefix } for a string', async (name) => {
    await using cluster = await start()
    const client = cluster.client()
    await expect(async () => await client[name]('p/' as never)).rejects.toThrow('pass { prefix }')
  })

  test('watch also suggests { key }', async () => {
    await using cluster = await start()
    expect(() => cluster.client().watch('p' as never)).toThrow('{ key }')
  })

  test('count takes a prefix', async () => {
    await using cluster = await start()
    const client = cluster.client()
    const { revision } = await client.put('p/1', '')
    for (const key of ['a', 'p/2']) await client.put(key, '')
    for (const range of ['p/', Buffer.from('p/'), { prefix: 'p/' }]) {
      expect(await client.count(range)).toBe(2)
      expect(await client.count(range, { revision })).toBe(1)
      expect((await client.txn().then(op.count(range)).commit()).results).toEqual([2])
    }
    await expect(client.count('p/', { prefix: 'a' } as never)).rejects.toThrow('unknown option prefix')
  })

  test.each([
    ['history', (client, keys) => collect(client.history(keys))],
    ['diff', (client, keys, since) => client.diff(keys, { since })],
    ['revert', (client, keys, to) => client.revert(keys, { to })],
  ])('%s rejects if a string that ends in a slash matches nothing', async (name, call) => {
    await using cluster = await start()
    const client = cluster.client()
    const { revision } = await client.put('a', '')
    for (const key of ['p/1', 'key/']) await client.put(key, '')
    for (const keys of ['key/', 'missing', { key: 'p/' }, { prefix: 'q/' }]) await call(client, keys, revision)
    await expect(call(client, 'p/', revision)).rejects.toThrow(new RegExp(`^${name} .* prefix: "p/"`))
    expect(await client.count('p/')).toBe(1)
    expect(await Promise.all([{ prefix: 'p/' }].map(client.count.bind(client)))).toEqual([1])
  })
})

test.each([true, false])('a lost fence differs from a failed condition (sessions: %s)', async (sessions) => {
  await using cluster = await start()
  await cluster.createStore('other')
  const client = cluster.client({ sessions })
  const lock = await client.lock('job')
  const failed = await client.put('a', '', { fence: lock, ifExists: true }).catch((error) => error)
  expect(failed.details).toEqual({ currentRevision: 0 })
  await lock.release()
  const foreign = await (await client.store('other')).lock('job')
  for (const fence of [lock, foreign]) {
    const writes = [
      () => client.put('a', '', { fence, ifExists: true }),
      () => client.delete('a', { fence }),
      () => client.add('a', 1, { fence }),
      () => client.txn().then(op.put('a', '')).commit({ fence }),
      () => client.transaction((tx) => tx.put('a', ''), { fence }),
    ]
    for (const write of writes)
      await expect(write()).rejects.toMatchObject({ code: 'PRECONDITION_FAILED', details: { reason: 'fenced' } })
  }
})

describe('withLock', () => {
  test('holds the lock during the function, and releases it after a result or an error', async () => {
    await using cluster = await start()
    const [client, other] = [cluster.client(), cluster.client()]
    const result = await client.withLock('job', async (lock) => {
      await expect(other.withLock('job', () => 0, { waitMs: 0 })).rejects.toMatchObject({ code: 'LOCKED' })
      return (await client.put('a', '1', { fence: lock })).created
    })
    expect(result).toBe(true)
    await expect(other.withLock('job', () => Promise.reject(new Error('failed')), { waitMs: 0 })).rejects.toThrow(
      'failed',
    )
    await expect(client.withLock('job', {} as never)).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
    expect((await client.lockInfo('job')).holder).toBeUndefined()
  })

  test('releases the lock even if the signal was aborted during the function', async () => {
    await using cluster = await start()
    const client = cluster.client()
    const controller = new AbortController()
    await client.withLock('job', () => controller.abort(), { signal: controller.signal })
    expect((await client.lockInfo('job')).holder).toBeUndefined()
  })

  test('returns the result and warns if the lock cannot be released', async () => {
    await using cluster = await start()
    const client = cluster.client()
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    expect(await client.withLock('job', () => client.close().then(() => 'done'))).toBe('done')
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('the lock job was not released'), 'QuorateWarning')
  })
})

test('list takes a prefix as its first argument', async () => {
  await using cluster = await start()
  const client = cluster.client()
  await Promise.all(['shop/a', 'shop/b', 'shops'].map((key) => client.put(key, '')))
  expect(await keysOf(client.list('shop/'))).toEqual(['shop/a', 'shop/b'])
  expect(await keysOf(client.list(Buffer.from('shop/'), { reverse: true, limit: 1 }))).toEqual(['shop/b'])
  expect(await keysOf(client.list(''))).toHaveLength(3)
  expect(() => client.list('shop/', { prefix: 'other/' } as never)).toThrow('prefix')
})

test('entries, events and changes have the key as text', async () => {
  await using cluster = await start()
  const client = cluster.client()
  const [key, keyText] = [Uint8Array.of(0x6b, 0xff), 'k\ufffd']
  const { revision } = await client.put(key, '1')
  const mirror = client.mirror('')
  const mirrored = []
  mirror.onChange((change) => mirrored.push(change.keyText))
  await mirror.ready
  const watch = client.watch({ initial: true })
  expect((await watch.next()).value).toMatchObject({ kind: 'put', keyText })
  await watch.next()
  expect(await client.get(key)).toMatchObject({ key, keyText })
  await client.put(key, '2')
  await client.delete(key)
  expect((await watch.next()).value).toMatchObject({ kind: 'put', keyText })
  expect((await watch.next()).value).toMatchObject({ kind: 'delete', keyText })
  await cluster.settled()
  expect(mirrored).toEqual([keyText, keyText, keyText])
  expect(await collect(client.history(key, { limit: 1 }))).toMatchObject([{ keyText }])
  expect((await client.diff({ prefix: '' }, { since: revision })).keys).toMatchObject([{ before: { keyText } }])
})

test('the value of a leader can be read as text and as JSON', async () => {
  await using cluster = await start()
  const election = cluster.client().election('boss')
  await election.campaign('{"city":"Köln"}')
  expect((await election.leader()).text()).toBe('{"city":"Köln"}')
  const observer = election.observe()
  const { value } = await observer.next()
  expect(value && value.json()).toEqual({ city: 'Köln' })
  await observer.return()
})

test('a transaction that writes can read 128 keys', async () => {
  await using cluster = await start()
  const run = (reads) =>
    cluster.client().transaction(async (tx) => {
      for (let at = 0; at < reads; at++) await tx.get(`key/${at}`)
      tx.put('total', '0')
    })
  await run(128)
  await expect(run(129)).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringContaining('can read at most 128 keys'),
  })
})
