// Tests history, diff and revert on a real node, through the client and the CLI.
/* oxlint-disable unicorn/no-thenable -- transactions in JSON say `then` */
import { Readable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { Client, op } from '../../../src/client/index.ts'
import { run } from '../../cli/data-harness.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'

let cluster: RealCluster
let ada: Client
beforeAll(async () => {
  cluster = await RealCluster.start({ nodes: 1, bin: LOCAL })
  ada = clientOf({ name: 'ada@laptop' })
  await until('the cluster keeps names', async () => (await ada.cluster()).clusterVersion >= SINCE.history)
})
afterAll(async () => {
  await ada.close()
  await cluster.close()
})

const clientOf = (options = {}) => new Client({ endpoints: cluster.nodes[0].url, ...options })

const listed = async (changes) => {
  const all = []
  for await (const change of changes) all.push(change)
  return all
}

/** Writes the settings under a prefix as of Monday, followed by a bad change. Returns Monday's revision. */
async function changedFolder(name) {
  await ada.put(`${name}/color`, 'red')
  const { revision } = await ada.putJson(`${name}/app`, { port: 80 })
  await ada.put(`${name}/color`, 'blue', { note: 'ticket 4711' })
  await ada.delete(`${name}/app`)
  return revision
}

describe('history', () => {
  test('lists author, time and note, newest first, in pages', async () => {
    const monday = await changedFolder('named')
    const changes = await listed(ada.history({ prefix: 'named/' }, { pageSize: 1, values: true }))
    expect(changes).toMatchObject([
      { key: 'named/app', type: 'delete', client: 'ada@laptop', note: undefined, bytes: undefined },
      { key: 'named/color', type: 'put', version: 2, bytes: 4, client: 'ada@laptop', note: 'ticket 4711' },
      { key: 'named/app', contentType: 'application/json', revision: monday },
      { key: 'named/color', type: 'put', version: 1 },
    ])
    expect(Buffer.from(changes[1].value).toString()).toBe('blue')
    expect(Math.abs(Date.now() - changes[0].modifiedAt.getTime())).toBeLessThan(60_000)
    expect(await listed(ada.history({ prefix: 'named/' }, { limit: 3, pageSize: 2 }))).toHaveLength(3)
    expect(await listed(ada.history({ prefix: 'named/' }, { since: monday }))).toHaveLength(2)
    expect(await listed(ada.history('named/color', { until: monday }))).toMatchObject([
      { version: 1, value: undefined },
    ])
  })

  test('records the client name and note for every kind of write, with and without a session', async () => {
    for (const sessions of [true, false]) {
      await using ben = clientOf({ name: 'ben', sessions })
      const note = `why: "50 %" & more, ${sessions}`
      const lease = await ben.lease({ ttlMs: 60_000 })
      await ben.put('all/leased', '1', { lease, note })
      await ben.putJson('all/json', 1, { note, prev: true })
      await ben.add('all/count', 1, { note })
      await ben.append('all/text', 'x', { note })
      await ben.txn().then(op.put('all/txn', '1')).commit({ note })
      await ben.transaction((tx) => tx.put('all/transaction', '1'), { note })
      await ben.txnDocument({ then: [{ put: { key: 'all/document', value: '1' } }] }, { note })
      await ben.delete('all/json', { note })
      await ben.revokeLease(lease.id, { note })
      const { deleted, revision } = await ben.deleteRange({ prefix: 'all/', note })
      expect(deleted).toBe(5)
      const changes = await listed(ben.history({ prefix: 'all/' }, { since: revision - 10 }))
      expect(changes).toHaveLength(14)
      for (const change of changes) expect(change).toMatchObject({ client: 'ben', note })
    }
  })

  test('entries expose their time and author if the response includes them', async () => {
    await changedFolder('entries')
    const [entry] = (await ada.page({ prefix: 'entries/' })).entries
    expect(entry).toMatchObject({ modifiedBy: 'ada@laptop', note: 'ticket 4711' })
    const [change] = await listed(ada.history('entries/color', { limit: 1 }))
    expect(entry.modifiedAt).toEqual(change.modifiedAt)
    const { modifiedAt, modifiedBy, note } = entry
    for (const got of await Promise.all([ada.get('entries/color'), ada.get('entries/color', { at: '0ms' })]))
      expect(got).toMatchObject({ modifiedAt, modifiedBy, note })
    const past = await ada.get('entries/color', { revision: entry.revision })
    expect(past).toMatchObject({ modifiedAt: entry.modifiedAt, modifiedBy: 'ada@laptop' })
  })
})

test('get reads a key at a revision, at a timestamp, and at a relative time', async () => {
  const monday = await changedFolder('at')
  const [blue] = await listed(ada.history('at/color', { limit: 1 }))
  expect((await ada.get('at/color', { at: monday })).text()).toBe('red')
  expect((await ada.get('at/color', { at: `r${monday}` })).text()).toBe('red')
  expect((await ada.get('at/color', { at: blue.modifiedAt })).text()).toBe('blue')
  expect((await ada.get('at/color', { at: '0ms' })).text()).toBe('blue')
  await expect(ada.get('at/color', { at: 'a while ago' })).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
  await expect(ada.get('at/color', { at: new Date(Number.NaN) })).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
})

describe('diff and revert', () => {
  test('show the differences and revert them in one revision', async () => {
    const monday = await changedFolder('back')
    const { from, to, keys } = await ada.diff({ prefix: 'back/' }, { since: monday })
    expect([from.revision, to.revision]).toEqual([monday, monday + 2])
    expect(keys.map(({ key, before, after }) => [key, before?.text(), after?.text()])).toEqual([
      ['back/app', '{"port":80}', undefined],
      ['back/color', 'red', 'blue'],
    ])
    const order = { to: monday, except: ['back/app'] }
    const preview = await ada.revert({ prefix: 'back/' }, { ...order, dryRun: true })
    expect(preview).toMatchObject({ revision: monday + 2, keys: [{ key: 'back/color', type: 'put' }], skipped: [] })
    const done = await ada.revert({ prefix: 'back/' }, { ...order, ifRevision: preview.revision, note: 'back' })
    expect(done.revision).toBe(monday + 3)
    expect(await listed(ada.history('back/color', { limit: 1 }))).toMatchObject([
      { client: 'ada@laptop', note: 'back' },
    ])
    await ada.put('back/color', 'green')
    await expect(ada.revert('back/color', { to: monday, ifRevision: done.revision })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
      outcome: 'not-applied',
    })
  })

  test('accept binary keys', async () => {
    const key = Uint8Array.of(0xff, 0x2f)
    const { revision } = await ada.put(key, Uint8Array.of(0xfe))
    await ada.put(key, 'text')
    expect((await ada.diff({ key }, { since: revision })).keys[0].before.value).toEqual(Buffer.from([0xfe]))
    expect((await ada.revert({ prefix: key }, { to: revision })).keys).toEqual([{ key: Buffer.from(key), type: 'put' }])
    expect(Buffer.from((await ada.get(key)).value)).toEqual(Buffer.from([0xfe]))
  })

  test('reject invalid arguments before sending anything', async () => {
    const refused = { code: 'BAD_PARAMETER', attempts: 0 }
    await expect(ada.revert({ from: 'a' }, { to: 1 })).rejects.toMatchObject(refused)
    await expect(ada.revert({}, { to: 1 })).rejects.toMatchObject(refused)
    await expect(ada.revert('a', {})).rejects.toMatchObject(refused)
    await expect(ada.revert('a', { to: 1, dry: true })).rejects.toMatchObject(refused)
    await expect(ada.diff('a', {})).rejects.toMatchObject(refused)
    expect(() => ada.history('a', { since: 1, value: true })).toThrow(/unknown option value/)
    await expect(ada.put('a', '1', { note: 'x'.repeat(201) })).rejects.toMatchObject(refused)
    expect(() => clientOf({ name: 'two\nlines' })).toThrow(/control characters/)
  })
})

const quorate = (args, options) => run([...args, '--endpoints', cluster.nodes[0].url], options)
const printed = async (...args) => (await quorate(args)).stdout.toString()

describe('the command line', () => {
  test('log shows author, time and note, and collapses the changes of a counter under a prefix', async () => {
    for (let count = 0; count < 5; count++) await ada.add('shop/visits')
    await quorate(['put', 'shop/timeout', '30s'])
    await quorate(['put', 'shop/timeout', '30', '-m', 'ticket 4711'])
    for (let count = 0; count < 3; count++) await ada.add('shop/visits')
    const lines = (await printed('log', 'shop/')).trim().split('\n')
    const time = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d{3})?`
    expect(lines).toEqual([
      expect.stringMatching(new RegExp(`^${time} +ada@laptop +r\\d+  shop/visits +1 byte +8 changes since ${time}$`)),
      expect.stringMatching(new RegExp(`^${time} +\\S+@\\S+ +r\\d+  shop/timeout +2 bytes +ticket 4711$`)),
      expect.stringMatching(/shop\/timeout +3 bytes$/),
    ])
    expect((await printed('log', 'shop/visits')).trim().split('\n')).toHaveLength(8)
    expect(await printed('log', 'shop/timeout', '--values')).toMatch(/ticket 4711 {2}30\n.* - {12}30s\n$/)
    const short = await quorate(['log', 'shop/visits', '--limit', '2'])
    expect(short.stdout.toString().trim().split('\n')).toHaveLength(2)
    expect(short.stderr).toBe('there are older changes; to see more, use --limit 4\n')
    expect(JSON.parse(await printed('log', 'shop/timeout', '--limit', '1', '--json'))).toMatchObject({ bytes: 2 })
    expect((await quorate(['log', 'shop'])).stderr).toContain(
      'no changes in the history; for the keys under this prefix, run: quorate log shop/ --endpoints ',
    )
  })

  test('diff and get --at show earlier values and the point in time that they resolved', async () => {
    const monday = await changedFolder('told')
    const { stdout, stderr } = await quorate(['diff', 'told/', '--since', `r${monday}`])
    expect(stderr).toBe(`since revision ${monday}\n`)
    const shown = stdout.toString().replaceAll(/ {2}r\d+ .*/g, '')
    expect(shown).toBe(
      '--- told/app\n+++ told/app  absent\n-{\n-  "port": 80\n-}\n--- told/color\n+++ told/color\n-red\n+blue\n',
    )
    const past = await quorate(['get', 'told/color', '--at', 'now'])
    expect(past.stdout.toString()).toBe('blue')
    expect(past.stderr).toMatch(/^as of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d{3})?, revision \d+\n$/)
    expect(await printed('get', '--prefix', 'told/', '--at', `r${monday}`)).toBe(
      'told/app\t{"port":80}\ntold/color\tred\n',
    )
    expect((await quorate(['get', 'told/color', '--at', 'an hour ago'])).exitCode).toBe(3)
  })

  test('revert shows the difference, and writes only what was confirmed', async () => {
    const monday = await changedFolder('undone')
    const back = ['revert', 'undone/', '--to', `r${monday}`]
    const refused = await quorate(back, { stdin: '\n' })
    expect(refused).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/revert 2 keys\? .*nothing was written/),
    })
    expect(refused.stdout.toString()).toMatch(/^-blue\n\+red$/m)
    // Another client changes a key while the confirmation prompt is open.
    const meanwhile = Readable.from(
      (async function* () {
        await ada.put('undone/size', '1')
        yield Buffer.from('y\n')
      })(),
    )
    expect(await quorate(back, { stdin: meanwhile })).toMatchObject({ exitCode: 4 })
    expect((await ada.get('undone/color')).text()).toBe('blue')
    const done = await quorate([...back, '--except', 'undone/size', 'undone/app', '-m', 'back'], { stdin: 'y\n' })
    expect(done.stdout.toString()).toMatch(/1 key reverted at revision \d+\n$/)
    expect((await ada.get('undone/color')).text()).toBe('red')
    expect(await ada.get('undone/app')).toBeUndefined()
    expect(await printed(...back, '--except', 'undone/', '--yes')).toBe('nothing to revert: no key differs\n')
  })
})
