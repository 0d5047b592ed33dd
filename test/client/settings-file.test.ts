// The file with the last known settings: what is written, when it is used, and how processes share it.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { SettingsFile } from '../../src/client/settings/settings-file.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { FakeTransport, problemResponse } from '../support/fake-transport.ts'
import { casesOf } from '../support/seed.ts'

const DEFAULTS = { checkout: true, limit: 10, mail: { retries: 3 } }
const schema = (validate) => ({ '~standard': { version: 1, vendor: 'test', validate } })

function newPath() {
  const directory = fs.mkdtempSync(join(tmpdir(), 'quorate-settings-'))
  onTestFinished(() => fs.rmSync(directory, { recursive: true }))
  return join(directory, 'cache', 'app.json')
}

async function start(cacheFile = newPath()) {
  const cluster = await testCluster({ nodes: 1, seed: 1 })
  onTestFinished(() => cluster.close())
  const writer = cluster.client()
  await writer.put('app/checkout', 'off')
  const problems = []
  const options = { cacheFile, ignoreUnknownKeys: true, onProblem: ({ message }) => problems.push(message) }
  const open = (definitions = DEFAULTS, { client = cluster.client(), prefix = 'app/', ...more } = {}) =>
    client.settings(prefix, definitions, { ...options, ...more })
  /** Runs an application that loads the settings and exits. */
  const run = async (...given) => (await open(...given)).close()
  const openInOutage = async (definitions, more = {}) => {
    const { client = cluster.client() } = more
    await cluster.isolate(client)
    return open(definitions, { timeoutMs: 100, ...more, client })
  }
  return { cluster, writer, cacheFile, problems, open, run, openInOutage }
}

test('a start during an outage uses the last values, until the store has others', async () => {
  const { cluster, writer, open, openInOutage, problems } = await start()
  const first = await open()
  await writer.put('app/mail', '{"retries":5}')
  await first.set({ limit: 20 })
  await first.close()
  await writer.delete('app/limit')

  const settings = await openInOutage(DEFAULTS, { fallbackToDefaults: true })
  expect(settings.values).toEqual({ checkout: false, limit: 20, mail: { retries: 5 } })
  expect([settings.isLoaded, settings.isCurrent]).toEqual([false, false])
  expect(problems).toEqual([expect.stringMatching(/^using the file .*app\.json for the settings under app\//)])
  const limits = []
  settings.onChange(({ limit }) => limits.push(limit))
  await cluster.heal()
  await cluster.advance('10s')
  expect([limits, settings.isLoaded, settings.isCurrent]).toEqual([[10], true, true])
  await settings.close()
})

test('only the owner can read it, and it holds neither defaults nor other keys', async () => {
  const { writer, run, openInOutage, cacheFile } = await start()
  await writer.put('app/other', 'unrelated')
  await run({ checkout: true, theme: 'a default' })
  expect([cacheFile, dirname(cacheFile)].map((path) => fs.statSync(path).mode & 0o777)).toEqual([0o600, 0o700])
  expect(fs.readFileSync(cacheFile, 'utf8')).not.toMatch(/unrelated|a default/)
  expect((await openInOutage({ theme: 'a new default' })).values).toEqual({ theme: 'a new default' })
})

test('other keys under the prefix cause no write, and closing the client waits for one', async () => {
  const { cluster, writer, open, cacheFile } = await start()
  const client = cluster.client()
  const settings = await open(DEFAULTS, { client })
  await settings.set({ limit: 20 })
  await expect.poll(() => fs.readFileSync(cacheFile, 'utf8')).toContain('"20"')
  const before = fs.readFileSync(cacheFile, 'utf8')
  await writer.put('app/other', '')
  await settings.refresh()
  await settings.close()
  expect(fs.readFileSync(cacheFile, 'utf8')).toBe(before)
  await (await open(DEFAULTS, { client })).set({ limit: 30 })
  await client.close()
  expect(fs.readFileSync(cacheFile, 'utf8')).toContain('"30"')
})

test('it keeps the last valid value instead of an invalid one', async () => {
  const { writer, run, openInOutage } = await start()
  const { revision } = await writer.put('app/checkout', 'maybe')
  await run()
  expect((await openInOutage(DEFAULTS)).values.checkout).toBe(false)
  await writer.compact(revision)
  await writer.put('other', '')
  await run()
  expect((await openInOutage(DEFAULTS)).values.checkout).toBe(false)
})

test('its values are validated again', async () => {
  const { writer, run, openInOutage, problems } = await start()
  await writer.put('app/mail', '{"version":1.10}')
  const mail = { version: schema((value) => ({ value: String(value) })) }
  await run({ checkout: true, mail })
  expect((await openInOutage({ checkout: 7, mail })).values).toEqual({ checkout: 7, mail: { version: '1.10' } })
  expect(problems[0]).toMatch(/^in the file .*, the setting app\/checkout is not a number/)
  const required = schema(() => ({ issues: [{ message: 'no' }] }))
  await expect(openInOutage({ checkout: required })).rejects.toMatchObject({ code: 'UNAVAILABLE' })
})

test('a setting that the file lacks is reported, and a file that lacks all of them is not used', async () => {
  const { run, openInOutage, problems } = await start()
  await run({ limit: 10 })
  await expect(openInOutage({ checkout: true })).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect((await openInOutage({ checkout: true, limit: 10 })).values.checkout).toBe(true)
  expect(problems[0]).toMatch(/the setting app\/checkout is missing$/)
})

test('the JSON file of another program is not replaced', async () => {
  const { run, cacheFile, problems } = await start()
  fs.mkdirSync(dirname(cacheFile))
  fs.writeFileSync(cacheFile, '{"name":"mine"}')
  await run()
  expect(fs.readFileSync(cacheFile, 'utf8')).toBe('{"name":"mine"}')
  expect(problems).toEqual([expect.stringMatching(/it holds other JSON data$/)])
})

test('without a file, a start during an outage fails or uses the defaults, and writes nothing', async () => {
  const { openInOutage, cacheFile, problems } = await start()
  await expect(openInOutage(DEFAULTS)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(problems).toEqual([])
  const settings = await openInOutage(DEFAULTS, { fallbackToDefaults: true })
  await settings.close()
  expect([settings.values, fs.existsSync(cacheFile)]).toEqual([DEFAULTS, false])
})

test.each([
  ['a node', problemResponse('PERMISSION_DENIED', 403, { retryable: false })],
  ['a gateway', () => ({ status: 403, headers: { 'content-type': 'text/html' }, body: Buffer.from('Forbidden') })],
])('it is not used after %s has denied the permission', async (_, respond) => {
  const { open, run } = await start()
  await run()
  const endpoints = 'http://n1:7700'
  await using client = new Client({ endpoints }, { transport: new FakeTransport({ [endpoints]: respond }) })
  await expect(open(DEFAULTS, { client, timeoutMs: 100 })).rejects.toMatchObject({ status: 403 })
})

test.each([
  ['empty', () => ''],
  ['truncated', (text) => text.slice(0, -20)],
  ['edited', (text) => text.replace('"off"', '"on"')],
  ['other JSON', () => 'null'],
])('a file that is %s is reported, ignored and replaced', async (_, damage) => {
  const { run, openInOutage, cacheFile, problems } = await start()
  await run()
  fs.writeFileSync(cacheFile, damage(fs.readFileSync(cacheFile, 'utf8')))
  await expect(openInOutage(DEFAULTS)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(problems).toEqual([`ignoring the settings file ${cacheFile}: it is damaged, or has another format`])
  await run()
  expect((await openInOutage(DEFAULTS)).values.checkout).toBe(false)
})

test('the file of another prefix or store is reported and ignored', async () => {
  const { cluster, run, open, openInOutage, problems } = await start()
  const store = await cluster.createStore('orders')
  const [orders, direct] = [await cluster.client().store('orders'), new Client({ endpoints: store.endpoints })]
  await orders.put('app/limit', '99')
  await run(DEFAULTS, { client: orders })
  await store.kill('n1')
  for (const client of [orders, direct]) {
    await using settings = await open(DEFAULTS, { client, timeoutMs: 100 })
    expect(settings.values.limit).toBe(99)
  }
  problems.length = 0
  await expect(openInOutage(DEFAULTS)).rejects.toThrow()
  await run()
  await expect(open(DEFAULTS, { client: orders, timeoutMs: 100 })).rejects.toThrow()
  await expect(open(DEFAULTS, { client: store.client(), timeoutMs: 100 })).rejects.toThrow()
  await expect(openInOutage(DEFAULTS, { prefix: 'other/' })).rejects.toThrow()
  expect(problems.map((problem) => /prefix "app\/" of the store (\w+) at http/.exec(problem)?.[1])).toEqual([
    'orders',
    'orders',
    'main',
    'main',
    'main',
  ])
})

test('the file of another cluster is reported and ignored', async () => {
  const { run, open, problems } = await start()
  await run()
  const endpoints = 'http://other:7700'
  const transport = new FakeTransport({ [endpoints]: problemResponse('NO_LEADER', 503) })
  await using client = new Client({ endpoints }, { transport })
  await using settings = await open(DEFAULTS, { client, timeoutMs: 100, fallbackToDefaults: true })
  expect(settings.values.checkout).toBe(true)
  expect(problems[0]).toMatch(/^ignoring the settings file .* of the store main at http:/)
})

test('a file is recognized by an endpoint of any of its writers, or by the ID of its store', async () => {
  const path = newPath()
  const fileOf = (urls, identity) => {
    const context = { store: { identity }, endpoints: { all: urls.map((url) => ({ url })) } }
    return new SettingsFile({ context, finishBeforeClosing: () => {} }, { report: () => {} }, path, 'app/')
  }
  const isUsed = async (...given) => (await fileOf(...given).read()) !== undefined
  const [own, other] = ['1', '2'].map((id) => ({ name: 'main', id }))
  const save = (urls) => {
    const file = fileOf(urls)
    file.save({ 'app/n': { revision: 1, text: '1' } }, own)
    return file.written
  }
  await save(['http://a:1', 'http://b:1'])
  expect(await isUsed(['http://c:1', 'https://b:1'])).toBe(true)
  expect(await isUsed(['http://c:1'], own)).toBe(true)
  expect(await isUsed(['http://a:1'], other)).toBe(true)
  expect(await isUsed(['http://a:1'], { name: 'orders' })).toBe(false)
  for (const identity of [undefined, other, { name: 'main' }])
    expect(await isUsed(['http://c:1', 'http://a:2'], identity)).toBe(false)
  await save(['http://c:1'])
  expect([await isUsed(['http://a:1']), await isUsed(['http://c:1'])]).toEqual([true, true])
  await save(Array.from({ length: 63 }, (_, at) => `http://pod${at}:1`))
  expect([await isUsed(['http://a:1']), await isUsed(['http://c:1'])]).toEqual([false, true])
})

test('a file that cannot be replaced is reported once, and still used', async () => {
  const { open, run, openInOutage, cacheFile, problems } = await start()
  await run()
  const rename = vi.spyOn(fs.promises, 'rename').mockRejectedValue(new Error('EROFS'))
  onTestFinished(() => rename.mockRestore())
  const settings = await open()
  for (const limit of [1, 2, 3]) await settings.set({ limit })
  await settings.close()
  expect(problems).toEqual([`cannot write the settings file ${cacheFile}: EROFS`])
  expect(fs.readdirSync(dirname(cacheFile))).toEqual(['app.json'])
  expect((await openInOutage(DEFAULTS)).values).toMatchObject({ checkout: false, limit: 10 })
})

test('a link is kept, and a directory is not replaced', async () => {
  const { run, cacheFile, problems } = await start()
  const link = join(dirname(dirname(cacheFile)), 'link')
  fs.symlinkSync('cache/app.json', link)
  await run(DEFAULTS, { cacheFile: link })
  expect([fs.lstatSync(link).isSymbolicLink(), fs.existsSync(cacheFile), problems]).toEqual([true, true, []])
  await run(DEFAULTS, { cacheFile: dirname(cacheFile) })
  expect(problems).toEqual([expect.stringMatching(/^cannot write .*: it is not a regular file$/)])
})

describe('a shared file', () => {
  const STORE = { name: 'main', id: '1' }
  const core = { context: { store: {}, endpoints: { all: [{ url: 'http://a:1' }] } }, finishBeforeClosing: () => {} }
  const writerOf = (path, report = expect.unreachable) => new SettingsFile(core, { report }, path, 'app/')
  const save = (file, revision, store = STORE) => {
    file.save({ 'app/n': { revision, text: String(revision) } }, store)
    return file.written
  }
  const revisionIn = async (path) => (await writerOf(path).read()).settings['app/n'].revision

  test('keeps the settings that only another process defines', async () => {
    const { writer, run, openInOutage } = await start()
    await run({ checkout: true })
    await writer.put('app/limit', '20')
    await run({ limit: 10 })
    expect((await openInOutage(DEFAULTS)).values).toMatchObject({ checkout: false, limit: 20 })
  })

  test.each([
    ['starts later', ['5', '50'], false],
    ['has never seen a valid value', ['50'], false],
    ['is running', ['5', '50', '60'], true],
  ])('keeps a value that is invalid for another process that %s', async (_, texts, isRunning) => {
    const { writer, open, run, openInOutage } = await start()
    const strict = { limit: schema((value = 1) => (value <= 10 ? { value } : { issues: [{ message: 'too high' }] })) }
    const running = isRunning ? await open({ ...strict, checkout: true }) : undefined
    for (const text of texts) await writer.put('app/limit', text)
    await run()
    await writer.put('app/checkout', 'on')
    await running?.refresh()
    await (running ?? (await open(strict))).close()
    expect((await openInOutage(DEFAULTS)).values.limit).toBe(Number(texts.at(-1)))
  })

  test('returns to a lower revision only for a store that was restored', async () => {
    const path = newPath()
    for (const revision of [9, 5]) await save(writerOf(path), revision)
    expect(await revisionIn(path)).toBe(9)
    await save(writerOf(path), 2, { name: 'main', id: '2' })
    expect(await revisionIn(path)).toBe(2)
  })

  test.each(['open', 'readdir', 'rename'])('is not replaced by a writer that was suspended before %s', async (step) => {
    const path = newPath()
    const real = fs.promises[step]
    const spy = vi.spyOn(fs.promises, step).mockImplementationOnce(async (...values) => {
      await save(writerOf(path), 9)
      return real(...values)
    })
    onTestFinished(() => spy.mockRestore())
    await save(writerOf(path), 5)
    expect([await revisionIn(path), fs.readdirSync(dirname(path))]).toEqual([9, ['app.json']])
  })

  test('ends with the latest revision of concurrent writers, and without the files of crashed ones', async () => {
    const [path, prng] = [newPath(), new Prng(casesOf('writers'))]
    await save(writerOf(path), 0)
    fs.writeFileSync(`${path}.123.tmp`, '{')
    for (let round = 1; round <= 4; round++) {
      const revisions = Array.from({ length: 8 }, () => 100 * round + prng.below(100))
      await Promise.all(revisions.map((revision) => save(writerOf(path), revision)))
      expect(await revisionIn(path)).toBe(Math.max(...revisions))
    }
    expect(fs.readdirSync(dirname(path))).toEqual(['app.json'])
  })
})
