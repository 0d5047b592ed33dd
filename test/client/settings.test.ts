// Tests live settings on in-memory clusters: parsing, writing, invalid values and outages.
import { once } from 'node:events'
import { describe, expect, onTestFinished, test } from 'vitest'
import { op } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

async function open(definitions, { prefix = 'app/', ...options } = {}) {
  const cluster = await testCluster({ seed: expect.getState().currentTestName })
  onTestFinished(() => cluster.close())
  const client = cluster.client()
  const problems = []
  const onProblem = ({ message }) => problems.push(message)
  const openAgain = () => cluster.client().settings(prefix, definitions, { onProblem, ...options })
  /** Writes as another application or an operator would. */
  const write = async (texts) => {
    for (const [key, text] of Object.entries(texts)) await client.put(key, text)
    await cluster.settled()
  }
  return { cluster, client, write, problems, openAgain, settings: await openAgain() }
}

/** For tests that store keys which their first settings do not define. */
const IGNORE_UNKNOWN = { ignoreUnknownKeys: true }

/** A Standard Schema. */
const schema = (validate) => ({ '~standard': { version: 1, vendor: 'test', validate } })
const upTo = (max, preset) =>
  schema((value = preset) =>
    typeof value === 'number' && value <= max ? { value } : { issues: [{ message: `must be at most ${max}` }] },
  )

test('text is parsed as the type of the default', async () => {
  const defaults = { timeout: 30, theme: 'light', paused: false, hosts: ['a'], labels: {} }
  const { settings, write, problems } = await open(defaults)
  expect(settings.values).toEqual(defaults)
  const cases = [
    { name: 'timeout', value: 45, texts: ['45', ' 45\n', '45.0', '+45', '045', '4.5e1', '\ufeff45\r\n'] },
    { name: 'theme', value: 'dark', texts: ['dark', 'dark\n', '"dark"', '\ufeffdark'] },
    { name: 'theme', value: '45', texts: ['45', '"45"'] },
    { name: 'theme', value: '', texts: ['', '""'] },
    { name: 'paused', value: true, texts: ['true', 'True', 'yes', 'ON', '1', 'true\n'] },
    { name: 'paused', value: false, texts: ['false', 'no', 'off', '0'] },
    { name: 'hosts', value: ['b', 'c'], texts: ['["b","c"]', '[ "b",\n  "c" ]\n'] },
    { name: 'labels', value: { a: 1 }, texts: ['{"a":1}'] },
  ]
  for (const { name, value, texts } of cases)
    for (const text of texts) {
      await write({ [`app/${name}`]: text })
      expect(settings.values, JSON.stringify(text)).toMatchObject({ [name]: value })
    }
  expect(problems).toEqual([])
})

test('a quoted text loses its quotes only if the setting rejects it', async () => {
  const any = schema((value = 0) => ({ value }))
  const { settings, write, problems } = await open({
    on: true,
    port: 1,
    name: '',
    any,
    mail: { on: true },
    few: upTo(8, 4),
  })
  await write({ 'app/on': '"false"', 'app/port': '"8080"', 'app/name': '"8080"', 'app/any': '"false"' })
  await write({ 'app/mail': '{"on":"false"}', 'app/few': '"9"' })
  await write({ 'app/port': '""' })
  expect(settings.values).toEqual({ on: false, port: 8080, name: '8080', any: 'false', mail: { on: false }, few: 4 })
  expect(problems).toEqual([expect.stringContaining('app/few is invalid'), expect.stringContaining('app/port is not')])
})

test('deleting a key restores the default', async () => {
  const { settings, write, client, cluster } = await open({ timeout: 30 }, { prefix: 'app' })
  await write({ 'app/timeout': '45' })
  expect(settings.values.timeout).toBe(45)
  await client.delete('app/timeout')
  await cluster.settled()
  expect(settings.values.timeout).toBe(30)
})

test('a group can be written as JSON or as separate keys, and the last write wins', async () => {
  const { settings, write } = await open({ mail: { from: 'a@b', retry: { times: 3, pauseMs: 10 } } })
  await write({ 'app/mail/retry/times': '4', 'app/mail': '{"from":"c@d"}' })
  expect(settings.values.mail).toEqual({ from: 'c@d', retry: { times: 4, pauseMs: 10 } })
  await write({ 'app/mail': '{"retry":{"times":5,"pauseMs":20}}', 'app/mail/retry': '{"pauseMs":30}' })
  expect(settings.values.mail).toEqual({ from: 'a@b', retry: { times: 5, pauseMs: 30 } })
  await write({ 'app/mail/retry/times': '6' })
  expect(settings.values.mail.retry.times).toBe(6)
})

test('a transaction is applied as one update, and unchanged groups keep their identity', async () => {
  const { settings, client, cluster } = await open({ url: 'a', port: 1, limits: { rate: 5 }, hosts: ['x'] })
  const seen = []
  const stop = settings.onChange((now, before) => seen.push([before, now]))
  await client
    .txn()
    .then(...['url', 'port', 'other'].map((name) => op.put(`app/${name}`, '2')))
    .commit()
  await cluster.settled()
  const [[before, now], ...others] = seen
  expect([before, now].map(({ url, port }) => [url, port])).toEqual([
    ['a', 1],
    ['2', 2],
  ])
  expect(now.limits).toBe(before.limits)
  expect(others).toEqual([])
  await client.put('app/port', '2.0')
  await client.put('app/hosts', '["x"]')
  stop()
  await settings.set({ port: 3 })
  expect(seen).toHaveLength(1)
  expect(settings.values.port).toBe(3)
})

test('values are frozen', async () => {
  const hosts = ['a']
  const { settings, write } = await open({ hosts, limits: { rate: 5 } })
  hosts.push('b')
  expect(settings.values.hosts).toEqual(['a'])
  expect(() => (settings.values.limits.rate = 6)).toThrow(TypeError)
  await write({ 'app/hosts': '["c"]' })
  expect(() => settings.values.hosts.push('d')).toThrow(TypeError)
})

test('an invalid value is reported and ignored, including by processes that start later', async () => {
  const { cluster, settings, write, problems, openAgain } = await open(
    {
      timeout: 30,
      workers: upTo(8, 4),
      mail: { port: 25, host: 'a' },
    },
    IGNORE_UNKNOWN,
  )
  await write({ 'app/timeout': '45', 'app/mail': '{"port":26,"host":"b"}' })
  await write({ 'app/timeout': 'soon', 'app/workers': '9', 'app/mail': '{"port":' })
  const told = [
    'the setting app/timeout is not a number; using the last valid value',
    'the setting app/workers is invalid: must be at most 8; using the default',
    'the setting app/mail cannot be parsed: values must be UTF-8, and a group of settings must be a JSON object; using the last valid value',
  ]
  expect(problems.splice(0)).toEqual(told)
  const held = { timeout: 45, workers: 4, mail: { port: 26, host: 'b' } }
  expect(settings.values).toEqual(held)
  await write({ 'app/timeout': 'later', 'app/other': '1' })
  expect(problems.splice(0)).toEqual(told.slice(0, 1))
  const later = await openAgain()
  expect(later.values).toEqual(held)
  expect(problems.splice(0)).toEqual(told)
  await later.close()
  await write({ 'app/timeout': '46' })
  expect(settings.values.timeout).toBe(46)
  await cluster.client({ name: 'ada' }).put('app/timeout', 'never')
  await cluster.settled()
  expect(problems).toEqual(['the setting app/timeout, written by ada, is not a number; using the last valid value'])
})

test('without history, an invalid value falls back to the default', async () => {
  const { client, write, problems, openAgain } = await open({ timeout: 30 })
  await write({ 'app/timeout': '45' })
  const { revision } = await client.put('app/timeout', 'soon')
  await client.compact(revision)
  problems.length = 0
  expect((await openAgain()).values.timeout).toBe(30)
  expect(problems).toEqual(['the setting app/timeout is not a number; using the default'])
})

test('a setting without a default must exist at startup, and survives deletion of its key', async () => {
  const { client, cluster, problems, openAgain } = await open({}, IGNORE_UNKNOWN)
  const needed = { url: schema((value) => (value === undefined ? { issues: [{ message: 'required' }] } : { value })) }
  const opened = () => client.settings('app/', needed, { onProblem: ({ message }) => problems.push(message) })
  await expect(opened()).rejects.toThrow('the setting app/url is missing and has no default')
  await client.put('app/url', 'http://a')
  const settings = await opened()
  await client.delete('app/url')
  await cluster.settled()
  expect(settings.values.url).toBe('http://a')
  expect(problems).toEqual(['the setting app/url is missing and has no default; using the last valid value'])
  expect((await openAgain()).values).toEqual({})
})

test('a schema may be asynchronous or throw', async () => {
  const late = schema(async (value = 'a') => {
    if (value === 'bad') throw new Error('no connection')
    return { value: `${value}!` }
  })
  const { settings, write, problems } = await open({ name: late })
  await write({ 'app/name': 'b' })
  expect(settings.values.name).toBe('b!')
  await write({ 'app/name': 'bad' })
  expect(settings.values.name).toBe('b!')
  expect(problems).toEqual(['the setting app/name could not be validated: no connection; using the last valid value'])
})

test('set writes readable text that round-trips', async () => {
  const { settings, client, openAgain } = await open({
    text: '',
    on: false,
    n: 0,
    list: ['a'],
    sub: { n: 1 },
    any: upTo(9, 1),
  })
  for (const text of ['dark', '45', 'true', '"x"', 'a\n', '\ufeffa', '{}', '', ' ', 'é😀']) {
    await settings.set({ text })
    expect(settings.values.text).toBe(text)
  }
  await settings.set({ text: 'dark', on: true, n: 1.5, list: ['b'], sub: { n: 2 }, any: 3 })
  const values = { text: 'dark', on: true, n: 1.5, list: ['b'], sub: { n: 2 }, any: 3 }
  expect(settings.values).toEqual(values)
  expect((await openAgain()).values).toEqual(values)
  const texts = []
  for await (const entry of client.list({ prefix: 'app/' })) texts.push(`${String(entry.key)}=${entry.text()}`)
  expect(texts).toEqual(['app/any=3', 'app/list=["b"]', 'app/n=1.5', 'app/on=true', 'app/sub/n=2', 'app/text=dark'])
})

test('set rejects invalid values', async () => {
  const { settings, client } = await open({ n: 1, on: true, sub: { list: ['a'] }, few: upTo(9, 1) })
  const refused = [
    [{ n: '5' }, 'the value for the setting n is not a number'],
    [{ n: Number.NaN }, 'the value is NaN'],
    [{ on: 'yes' }, 'the value for the setting on is not true or false'],
    [{ n: undefined }, 'delete app/n to return to the default'],
    [{ sub: { list: [1] } }, 'the setting sub/list is not JSON like ["a"]'],
    [{ sub: 5 }, 'sub must be an object with some of: list'],
    [{ m: 5 }, 'unknown setting m; valid names are n, on, sub, few'],
    [{ toString: 5 }, 'unknown setting toString'],
    [{ n: 2, few: 10 }, 'must be at most 9'],
  ]
  for (const [changes, message] of refused) {
    const error = await settings.set(changes).catch((reason) => reason)
    expect(error).toMatchObject({
      name: 'ClientError',
      outcome: 'not-applied',
      message: expect.stringContaining(message),
    })
  }
  expect(await client.count({ prefix: 'app/' })).toBe(0)
})

test('definitions without a type are rejected', async () => {
  const { client } = await open({})
  for (const wrong of [null, undefined, 5n, new Date(), () => 5])
    await expect(client.settings('app/', { wrong })).rejects.toThrow('the setting wrong needs a default')
  await expect(client.settings('app/', { '': 1 })).rejects.toThrow('must have a name')
  await expect(client.settings('app/', upTo(9))).rejects.toThrow('a default or schema for each')
  await expect(client.settings('app/', { a: 1 }, { timeout: 5 })).rejects.toThrow('unknown option timeout')
})

test('settings survive leader failures, full restarts and lost connections', async () => {
  const { cluster, client, settings, problems } = await open({ n: 0 })
  const seen = []
  settings.onChange(({ n }) => seen.push(n))
  await client.put('app/n', '1')
  const killed = await cluster.kill('leader')
  await client.put('app/n', '2')
  await cluster.restart(killed)
  for (const name of ['n1', 'n2', 'n3']) await cluster.kill(name)
  for (const name of ['n1', 'n2', 'n3']) await cluster.restart(name)
  await client.put('app/n', '3')
  await cluster.advance('20s')
  expect(seen).toEqual([1, 2, 3])
  expect(problems).toEqual([])
})

test('the last valid value is found after changes were compacted during an outage', async () => {
  const { cluster, client, problems } = await open({}, IGNORE_UNKNOWN)
  const far = cluster.client()
  const settings = await far.settings('app/', { n: 0, m: 0 }, { onProblem: ({ message }) => problems.push(message) })
  await settings.set({ n: 1, m: 1 })
  await cluster.isolate(far)
  const { revision } = await client.put('app/n', '2')
  await client.delete('app/m')
  await client.put('app/n', 'many')
  await client.compact(revision)
  await cluster.advance('20s')
  expect(settings.values).toEqual({ n: 1, m: 1 })
  await cluster.heal()
  await cluster.advance('20s')
  expect(settings.values).toEqual({ n: 2, m: 0 })
  expect(problems).toEqual([
    expect.stringContaining('could not recover the settings under app/ within 8 s; still retrying: '),
    'the setting app/n is not a number; using the last valid value',
  ])
})

test('settings keep their values while permission is revoked, and resume when it is restored', async () => {
  const cluster = await testCluster()
  onTestFinished(() => cluster.close())
  const admin = cluster.client({ token: (await cluster.client().auth.init()).token })
  const may = (...allow) => admin.auth.change({ roles: { reader: { grants: [{ prefix: 'app/', allow }] } } })
  await may('read')
  await admin.auth.change({ mode: 'enforce', accounts: { shop: { roles: ['reader'] } } })
  const { token } = await admin.auth.createToken('shop')
  const problems = []
  const onProblem = ({ message }) => problems.push(message)
  const settings = await cluster.client({ token }).settings('app/', { n: 0 }, { onProblem })
  await may()
  await cluster.advance('1m')
  await admin.put('app/n', '1')
  await cluster.settled()
  expect(settings.values.n).toBe(0)
  expect(problems).toEqual([
    expect.stringContaining('cannot recover the settings under app/ until this error is resolved: '),
  ])
  await may('read')
  await cluster.advance('5s')
  expect(settings.values.n).toBe(1)
  expect(problems).toHaveLength(1)
})

test('set resolves at its timeout if the watch is behind', async () => {
  let checks = 0
  const slow = schema((value = 0) => (++checks > 2 ? new Promise(() => {}) : { value }))
  const { cluster, settings, client } = await open({ slow })
  const written = settings.set({ slow: 1 }, { timeoutMs: 2_000 })
  await cluster.advance('2s')
  await written
  expect(settings.values.slow).toBe(0)
  expect((await client.get('app/slow')).text()).toBe('1')
})

test('set is visible immediately, even if its response is lost', async () => {
  const { cluster, settings } = await open({ n: 0 })
  cluster.loseNextAnswer()
  await settings.set({ n: 1 })
  expect(settings.values.n).toBe(1)
})

test('a failing listener affects neither other listeners nor the application', async () => {
  const { settings, problems } = await open({ n: 0 })
  const seen = []
  settings.onChange(() => {
    throw new Error('first')
  })
  settings.onChange(async () => {
    throw new Error('second')
  })
  settings.onChange(({ n }) => seen.push(n))
  await settings.set({ n: 1 })
  await settings.set({ n: 2 })
  expect(seen).toEqual([1, 2])
  expect(problems.map((problem) => problem.split(': ')[1])).toEqual(['first', 'second', 'first', 'second'])
})

test('without onProblem, the process emits a warning', async () => {
  const { client } = await open({})
  await client.put('app/n', 'many')
  const warned = once(process, 'warning')
  await client.settings('app/', { n: 0 })
  expect((await warned)[0].message).toBe('the setting app/n is not a number; using the default')
})

test('settings close with their client and keep their values', async () => {
  const { cluster, client, settings, write, openAgain } = await open({ n: 0 })
  {
    await using inner = await openAgain()
    await inner.set({ n: 1 })
  }
  await cluster.settled()
  await settings.close()
  await settings.close()
  await write({ 'app/n': '2' })
  expect(settings.values.n).toBe(1)

  const controller = new AbortController()
  const other = await client.settings('app/', { n: 0 }, { signal: controller.signal })
  controller.abort()
  await write({ 'app/n': '3' })
  expect(other.values.n).toBe(2)
  await expect(client.settings('app/', { n: 0 }, { signal: controller.signal })).rejects.toMatchObject({
    code: 'ABORTED',
  })

  const last = cluster.client()
  const ended = await last.settings('app/', { n: 0 })
  await last.close()
  await ended.close()
  await expect(last.settings('app/', { n: 0 })).rejects.toMatchObject({ code: 'CLOSED' })
})

describe('unknown keys', () => {
  const SHOP = { timeout: 30, mail: { retries: 3 }, labels: {} }

  test('are reported once, with the closest setting', async () => {
    const { cluster, client, write, problems, openAgain, settings } = await open(SHOP)
    await write({ 'app/timout': '1', 'app/labels': '{"any":1}', 'app/mail': '{"retires":1,"retries":2}' })
    await write({ 'app/timout': '2', 'app/mail': '{"retires":2,"retries":2}', 'app/colour': 'red' })
    expect(problems).toEqual([
      'ignoring an unknown setting: app/timout (did you mean app/timeout?); set ignoreUnknownKeys if this is intended',
      expect.stringContaining('app/mail/retires (did you mean app/mail/retries?)'),
      expect.stringContaining(': app/colour; '),
    ])
    expect(settings.values).toEqual({ timeout: 30, mail: { retries: 2 }, labels: { any: 1 } })

    await client.delete('app/colour')
    await write({ 'app/colour': 'blue' })
    expect(problems).toHaveLength(4)
    await openAgain()
    await cluster.settled()
    expect(problems.slice(4)).toEqual([expect.stringMatching(/^ignoring unknown settings: app\/colour, .*app\/timout/)])
  })

  test('that are below a setting are ignored, and their report names --keep-object', async () => {
    const { write, problems, settings } = await open({ mail: { limits: {} } })
    await write({ 'app/mail/limits/north/day': '5', 'app/mail/other': '5' })
    expect(settings.values).toEqual({ mail: { limits: {} } })
    expect(problems).toEqual([
      expect.stringMatching(/add --keep-object mail\/limits\. Otherwise/),
      expect.stringMatching(/intended$/),
    ])
  })

  test('produce one short report, which is not repeated after compaction', async () => {
    await using cluster = await testCluster({ seed: 'many unknown keys' })
    const [writer, reader] = [cluster.client(), cluster.client()]
    await Promise.all(Array.from({ length: 150 }, (_, at) => writer.put(`app/job/${at}`, '')))
    const problems = []
    const settings = await reader.settings('app/', SHOP, { onProblem: ({ message }) => problems.push(message) })
    await cluster.isolate(reader)
    await writer.put('app/timeout', '1')
    await writer.compact((await writer.put('app/timeout', '2')).revision)
    await cluster.heal()
    await cluster.advance('10s')
    expect(settings.values.timeout).toBe(2)
    expect(problems).toEqual([expect.stringContaining(' and 145 more')])
  })

  test('are not reported with ignoreUnknownKeys', async () => {
    const { write, problems } = await open(SHOP, IGNORE_UNKNOWN)
    await write({ 'app/timout': '1' })
    expect(problems).toEqual([])
  })
})

/** Opens settings with a client that cannot reach the store, in which `app/n` is 1. */
async function openDuringOutage(definitions, options) {
  const cluster = await testCluster({ seed: expect.getState().currentTestName })
  onTestFinished(() => cluster.close())
  await cluster.client().put('app/n', '1')
  const client = cluster.client()
  await cluster.isolate(client)
  const opening = client.settings('app/', definitions, options).catch((error) => error)
  await cluster.advance('6s')
  return { cluster, result: await opening }
}

describe('fallbackToDefaults', () => {
  test('starts from the defaults, and loads the stored values when the store returns', async () => {
    const [problems, seen] = [[], []]
    const onProblem = ({ message }) => problems.push(message)
    const { cluster, result: settings } = await openDuringOutage(
      { n: 0, m: 5 },
      { fallbackToDefaults: true, onProblem },
    )
    settings.onChange((now, before) => seen.push([before.n, now.n]))
    await cluster.advance('10s')
    expect([settings.isLoaded, settings.values]).toEqual([false, { n: 0, m: 5 }])
    await cluster.heal()
    await cluster.advance('5s')
    expect([settings.isLoaded, settings.values, seen]).toEqual([true, { n: 1, m: 5 }, [[0, 1]]])
    expect(problems).toEqual([expect.stringContaining('using the defaults for the settings under app/')])
  })

  test.each([
    ['it is not set', { n: 0 }, {}],
    ['a setting has no default', { n: upTo(9, undefined) }, { fallbackToDefaults: true }],
  ])('does not apply if %s', async (_, definitions, options) => {
    expect((await openDuringOutage(definitions, options)).result).toMatchObject({ code: 'UNAVAILABLE' })
  })

  test('does not hide an authentication error', async () => {
    await using cluster = await testCluster({ seed: 'fallback without a token' })
    const { token } = await cluster.client().auth.init()
    await cluster.client({ token }).auth.change({ mode: 'enforce' })
    const opening = cluster.client().settings('app/', { n: 0 }, { fallbackToDefaults: true })
    await expect(opening).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })
})
