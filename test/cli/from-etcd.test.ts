// Tests `quorate import --from-etcd` with two real nodes, one of which acts as the source through its etcd API.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { bytes, openNode, under } from '../server/etcd/harness.ts'
import { outcomesOfRace } from '../support/races.ts'
import { until } from '../support/real-cluster.ts'
import { run } from './data-harness.ts'

const PREFIX_WARNING =
  'warning: the revision of this store is not advanced past that of etcd, because only a prefix is imported. ' +
  'Restart every client that remembers revisions of etcd, or it can miss changes\n'

let source
let target
let etcd
let client
beforeAll(async () => {
  source = await openNode()
  target = await openNode({ name: 'n2', 'initial-cluster': 'n2=127.0.0.1:7701' })
  etcd = source.open()
  client = new Client({ endpoints: `http://127.0.0.1:${target.port}`, timeoutMs: 30_000 })
})
afterAll(() => client.close())

const put = (key, value, more = {}) => etcd.call('KV/Put', { key: bytes(key), value: bytes(value), ...more })
const remove = (key) => etcd.call('KV/DeleteRange', { key: bytes(key) })
const transaction = (entries) =>
  etcd.call('KV/Txn', {
    success: entries.map(([key, value]) => ({ request_put: { key: bytes(key), value: bytes(value) } })),
  })
const compact = async () => {
  const { header } = await etcd.call('KV/Range', { key: bytes('any') })
  await etcd.call('KV/Compact', { revision: header.revision })
}

function imported(prefix, args = [], options = {}, port = source.port) {
  const from = args.includes('--from-etcd') ? [] : ['--from-etcd', `127.0.0.1:${port}`]
  const into = args.includes('--endpoints') ? [] : ['--endpoints', `http://127.0.0.1:${target.port}`]
  return run(['import', ...from, '--prefix', prefix, ...into, ...args], options)
}
const once = async (prefix, ...args) => {
  const { stdout, stderr, exitCode } = await imported(prefix, ['--no-follow', ...args])
  return { text: stdout.toString().replaceAll(/revision \d+/g, 'revision N'), stderr, exitCode }
}

/** Follows etcd while `work` runs, and then sends Ctrl-C. `work` receives a function that waits for a message. */
async function following(prefix, work, args = [], port = source.port) {
  let interrupt
  let said = ''
  const options = { onReady: (call) => (interrupt = call), onStderr: (text) => (said += text) }
  const ended = imported(prefix, args, options, port)
  const message = (text) => until(`it says ${text}`, () => said.includes(text))
  await Promise.race([message('following etcd'), ended])
  await work(message)
  interrupt()
  const { stdout, stderr, exitCode } = await ended
  return { text: stdout.toString(), stderr, exitCode }
}

/** The values under a prefix, indexed by the rest of the key. */
async function content(prefix) {
  const found = {}
  for await (const { key, value } of client.list({ prefix }))
    found[Buffer.from(key).toString().slice(prefix.length)] = Buffer.from(value).toString()
  return found
}
const arrival = (key, value) =>
  until(`${key} is ${value}`, async () => (await client.get(key))?.text() === value || undefined)
const absence = (key) => until(`${key} is gone`, async () => (await client.get(key)) === undefined)

test('copies all keys or a prefix, optionally to another prefix', async () => {
  await transaction(Array.from({ length: 100 }, (_, at) => [`copy/a/${at}`, `${at}`]))
  for (let at = 100; at < 700; at += 100)
    await transaction(Array.from({ length: 100 }, (_, more) => [`copy/a/${at + more}`, `${at + more}`]))
  await put('copy/b', 'other')
  const copied = '700 keys written, 0 unchanged, at revision N of etcd\n'
  expect(await once('copy/a/', '--dry-run')).toMatchObject({ text: copied.replace('written', 'would be written') })
  expect(await content('copy/')).toEqual({})
  expect(await once('copy/a/')).toEqual({ text: copied, stderr: PREFIX_WARNING, exitCode: 0 })
  expect(await content('copy/a/')).toEqual(Object.fromEntries(Array.from({ length: 700 }, (_, at) => [at, `${at}`])))
  expect(await once('copy/a/')).toMatchObject({ text: copied.replace('700', '0').replace(', 0', ', 700') })
  await once('copy/b', '--to-prefix', 'copy/c')
  expect(await client.get('copy/b')).toBeUndefined()
  expect((await client.get('copy/c')).text()).toBe('other')
})

test('follows changes, each transaction in one revision, until Ctrl-C', async () => {
  await put('follow/a', '1')
  await put('follow/gone', '1')
  const { text, exitCode } = await following('follow/', async () => {
    await transaction([
      ['follow/a', '2'],
      ['follow/b', '2'],
    ])
    await remove('follow/gone')
    await absence('follow/gone')
  })
  expect(text).toMatch(/^2 keys written, .*\n(?:.* behind, .*\n)*stopped: 0 behind, at revision \d+ of etcd\n$/)
  expect(exitCode).toBe(0)
  expect(await content('follow/')).toEqual({ a: '2', b: '2' })
  const [a, b] = [await client.get('follow/a'), await client.get('follow/b')]
  expect(a.revision).toBe(b.revision)
})

test('resumes an earlier run, and misses no deletion if etcd has compacted its history', async () => {
  for (const key of ['a', 'b', 'c']) await put(`again/${key}`, '1')
  await once('again/')
  await remove('again/a')
  await put('again/d', '1')
  expect(await following('again/', () => arrival('again/d', '1'))).toMatchObject({ exitCode: 0 })
  expect(await content('again/')).toEqual({ b: '1', c: '1', d: '1' })
  await remove('again/b')
  await transaction([
    ['again/c', '2'],
    ['again/e', '2'],
  ])
  await compact()
  const { text } = await following('again/', () => arrival('again/c', '2'))
  expect(text).toContain('2 keys written, 1 unchanged, 1 deleted')
  expect(await content('again/')).toEqual({ c: '2', d: '1', e: '2' })
  const { revision } = await client.get('again/c')
  expect(await client.get('again/e')).toMatchObject({ revision })
})

test('keeps and reports changes by other clients, and overwrites them with --replace', async () => {
  for (const key of ['a', 'b', 'c', 'd']) await put(`mine/${key}`, 'etcd')
  await client.put('mine/a', 'here')
  await client.put('mine/own', 'here')
  const left = 'skipped: 1 changed or deleted in this store by another client (use --replace to overwrite them)\n'
  const first = await once('mine/')
  expect(first).toMatchObject({ text: expect.stringContaining(left), exitCode: 1 })
  expect(first.stderr).toBe(`${PREFIX_WARNING}skipped: mine/a: changed or deleted by another client\n`)
  const { text, exitCode } = await following('mine/', async () => {
    await client.put('mine/b', 'here')
    await put('mine/b', 'later')
    await remove('mine/d')
    await absence('mine/d')
  })
  expect(text).toContain(`${left}skipped: keys in an earlier run`)
  expect(exitCode).toBe(1)
  await client.delete('mine/c')
  expect(await once('mine/')).toMatchObject({ text: expect.stringContaining('skipped: 3 changed'), exitCode: 1 })
  expect(await content('mine/')).toEqual({ a: 'here', b: 'here', own: 'here' })
  expect(await once('mine/', '--replace')).toMatchObject({ exitCode: 0 })
  expect(await content('mine/')).toEqual({ a: 'etcd', b: 'later', c: 'etcd', own: 'here' })
})

let races = 0
test.each([
  ['create', (prefix) => put(`${prefix}new`, '2'), 'new'],
  ['replace', (prefix) => put(`${prefix}old`, '2'), 'old'],
  ['delete', (prefix) => remove(`${prefix}old`), 'old'],
])('keeps the write of a client that races for a key that it is about to %s', async (_, change, key) => {
  const outcomes = await outcomesOfRace(async (race) => {
    const prefix = `race${races++}/`
    await put(`${prefix}old`, '1')
    await once(prefix)
    await change(prefix)
    await race(
      () => once(prefix),
      () => client.put(prefix + key, 'rival'),
    )
    return (await content(prefix))[key]
  })
  expect(outcomes).toEqual(['rival'])
})

test('follows a transaction whose keys are more than a page apart', async () => {
  await transaction(Array.from({ length: 30 }, (_, at) => [`apart/${at + 10}`, '1']))
  await once('apart/')
  await following('apart/', async () => {
    const success = ['apart/10', 'apart/39'].map((key) => ({ request_delete_range: { key: bytes(key) } }))
    await etcd.call('KV/Txn', { success })
    await absence('apart/10')
  })
  expect(await client.count({ prefix: 'apart/' })).toBe(28)
})

test('copies leased keys only with --lease-ttl, which starts when the import exits', async () => {
  const { ID: lease } = await etcd.call('Lease/LeaseGrant', { TTL: 600 })
  await put('leased/a', '1', { lease })
  await put('leased/b', '1')
  expect(await once('leased/')).toMatchObject({
    text: expect.stringContaining('skipped: 1 with a lease'),
    exitCode: 0,
  })
  expect(await content('leased/')).toEqual({ b: '1' })
  // A key that later acquires a lease must no longer be permanent in the destination.
  await following('leased/', async () => {
    await put('leased/b', '2', { lease })
    await absence('leased/b')
  })
  expect(await once('leased/', '--lease-ttl', '10m')).toMatchObject({ exitCode: 0 })
  expect(await content('leased/')).toEqual({ a: '1', b: '2' })
  const [a, b] = (await client.page({ prefix: 'leased/' })).entries
  expect(a.lease).toBe(b.lease)
  expect(a.ttlMs).toBeLessThanOrEqual(600_000)
})

test('skips oversized values, and splits large transactions', async () => {
  const many = Array.from({ length: 128 }, (_, at) => [`large/${at}`, 'x'])
  const { text, stderr } = await following('large/', async () => {
    await transaction(many)
    await etcd.call('KV/DeleteRange', under('large/1'))
    for (const letter of 'ab') await put('large/value', letter.repeat(1_048_576))
    await put('large/end', 'x')
    await arrival('large/end', 'x')
  })
  expect(text).toContain('stopped: 0 behind')
  expect(stderr.match(/revision .* in parts/g)).toEqual([
    expect.stringMatching(/revision \d+ of etcd has 128 keys, too many for one transaction; it was copied in parts/),
  ])
  expect(Object.keys(await content('large/'))).toHaveLength(128 - 39 + 2)
  const long = 'k'.repeat(4_090)
  await put(long, 'x')
  expect(await once('kkk', '--to-prefix', 'long/long-')).toMatchObject({
    stderr: expect.stringMatching(
      /^warning: .*\nskipped: long\/long-k+…: the key has 4097 bytes; the limit is 4096\n$/,
    ),
    exitCode: 1,
  })
})

test('waits for an unavailable etcd, and resumes when it returns', async () => {
  let isUp = true
  const sockets = new Set()
  const proxy = createServer((socket) => {
    const onward = connect(source.port, '127.0.0.1')
    for (const each of [socket, onward]) {
      sockets.add(each)
      each.on('error', () => {}).on('close', () => [socket, onward].forEach((one) => one.destroy()))
    }
    if (isUp) socket.pipe(onward).pipe(socket)
    else socket.destroy()
  })
  await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  const cut = () => sockets.forEach((socket) => socket.destroy())
  await put('away/a', '1')
  const work = async (message) => {
    isUp = false
    cut()
    await message('; retrying')
    await put('away/a', '2')
    isUp = true
    await arrival('away/a', '2')
  }
  const { text, exitCode } = await following('away/', work, [], proxy.address().port)
  expect(text).toContain('stopped: 0 behind')
  expect(exitCode).toBe(0)
  cut()
  await new Promise((resolve) => proxy.close(resolve))
})

test('fails if another import copies the same keys', async () => {
  const interrupts = []
  const both = [1, 2].map(() => imported('twice/', [], { onReady: (interrupt) => interrupts.push(interrupt) }))
  let first
  void Promise.race(both).then((ended) => (first = ended))
  let value = 0
  await until('one of them has ended', async () => {
    await put('twice/a', `${++value}`)
    return first
  })
  expect(first.stderr).toMatch(
    /error: another client has changed the checkpoint key quorate\/from-etcd\/twice\/\w+; if a second/,
  )
  await arrival('twice/a', `${value}`)
  for (const interrupt of interrupts) interrupt()
  const codes = (await Promise.all(both)).map(({ exitCode }) => exitCode)
  expect(new Set(codes)).toEqual(new Set([0, 1]))
})

test('rejects an etcd that is behind the checkpoint, and the destination cluster itself', async () => {
  await put('back/a', '1')
  await once('back/')
  const [record] = (await client.page({ prefix: 'quorate/from-etcd/back/' })).entries
  await client.put(record.key, JSON.stringify({ ...record.json(), revision: 1_000_000 }))
  expect(await once('back/')).toMatchObject({
    stderr: expect.stringContaining('etcd was reset or restored from a backup. Nothing was changed'),
    exitCode: 1,
  })
  const { stderr, exitCode } = await imported('back/', [], {}, target.port)
  expect(stderr).toContain('--from-etcd points to the destination cluster itself')
  expect(exitCode).toBe(2)
})

describe('with accounts', () => {
  let directory
  let guarded
  let admin
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'quorate-from-etcd-'))
    guarded = await openNode({ name: 'n3', 'initial-cluster': 'n3=127.0.0.1:7701' })
    const endpoints = `http://127.0.0.1:${guarded.port}`
    const order = async (path, body, token) => {
      const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` }
      const response = await fetch(`${endpoints}/v1/auth${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      })
      expect(response.status).toBe(200)
      return response.json()
    }
    const { token } = await order('/init', {})
    admin = new Client({ endpoints, token, timeoutMs: 30_000 })
    const own = ['rights/', 'quorate/from-etcd/rights/'].map((prefix) => ({ prefix, allow: ['read', 'write'] }))
    const roles = { reader: { grants: [{ prefix: 'users/', allow: ['read'] }] }, mover: { grants: own } }
    const accounts = { reader: { roles: ['reader'] }, mover: { roles: ['mover'] } }
    await order('', { roles, accounts, mode: 'enforce' }, token)
    for (const account of ['reader', 'mover'])
      writeFileSync(join(directory, account), `${(await order('/tokens', { account }, token)).token}\n`)
  })
  afterAll(async () => {
    await admin.close()
    rmSync(directory, { recursive: true })
  })

  test('authenticates as an etcd user who can see only some keys', async () => {
    await admin.put('users/a', '1')
    const refused = await imported('users/', [], {}, guarded.port)
    expect(refused).toMatchObject({
      stderr: 'error: etcd requires authentication; specify a user with --etcd-user\n',
      exitCode: 1,
    })
    const args = ['--etcd-user', 'reader', '--etcd-password-file', join(directory, 'reader')]
    const denied = await imported('', args, {}, guarded.port)
    expect(denied.stderr).toContain('the etcd user may not read these keys; select other keys with --prefix')
    const work = async () => {
      await admin.put('users/a', '2')
      await arrival('users/a', '2')
    }
    expect(await following('users/', work, args, guarded.port)).toMatchObject({ exitCode: 0 })
  })

  test('needs permissions only on its own keys', async () => {
    await put('rights/a', '1')
    const args = ['--endpoints', `http://127.0.0.1:${guarded.port}`, '--token-file', join(directory, 'mover')]
    expect(await once('rights/', ...args)).toMatchObject({ stderr: PREFIX_WARNING, exitCode: 0 })
    const work = async () => {
      await put('rights/a', '2')
      await until('it is there', async () => (await admin.get('rights/a')).text() === '2')
    }
    expect(await following('rights/', work, args)).toMatchObject({ exitCode: 0 })
  })
})

test('verifies etcd against its CA, and presents a client certificate', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-from-etcd-'))
  const authority = await CertificateAuthority.create('etcd')
  const saved = (name, text) => {
    writeFileSync(join(directory, name), `\ufeff${text}`)
    return join(directory, name)
  }
  const ca = saved('ca.pem', authority.cert)
  const [cert, key] = Object.entries(await authority.issue({ name: 'n4', hosts: ['127.0.0.1'] })).map((one) =>
    saved(...one),
  )
  const flags = { 'tls-cert': cert, 'tls-key': key, 'tls-client-ca': ca, tls: 'accept' }
  const { port, open } = await openNode({ name: 'n4', 'initial-cluster': 'n4=127.0.0.1:7701', ...flags })
  await open().call('KV/Put', { key: bytes('tls/a'), value: bytes('1') })
  const copied = (...args) => once('tls/', '--from-etcd', `https://127.0.0.1:${port}`, ...args)
  expect((await copied()).stderr).toContain('from an unknown CA; pass the CA certificate with --etcd-ca')
  // A node explains the rejection to such a client, in responses that look like transient errors.
  const refused = await copied('--etcd-ca', ca, '--timeout', '300ms')
  expect(refused).toMatchObject({ stderr: expect.stringContaining('certificate'), exitCode: 5 })
  const shown = ['--etcd-ca', ca, '--etcd-cert', cert, '--etcd-key', key]
  // Without a scheme, these flags select HTTPS.
  expect(await once('tls/', '--from-etcd', `127.0.0.1:${port}`, ...shown)).toMatchObject({
    stderr: PREFIX_WARNING,
    exitCode: 0,
  })
  expect(await content('tls/')).toEqual({ a: '1' })
  rmSync(directory, { recursive: true })
})

test('Ctrl-C copies what etcd received up to that time', async () => {
  const { text, exitCode } = await following('last/', () => put('last/a', '1'))
  expect([exitCode, await content('last/')]).toEqual([0, { a: '1' }])
  expect(text).toContain('stopped: 0 behind')
})

test('Ctrl-C fails while etcd is unreachable', async () => {
  const sockets = []
  const proxy = createServer((near) => {
    const far = connect(source.port, '127.0.0.1')
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
    near.pipe(far).pipe(near)
  })
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  const work = async () => {
    await put('outage/first', '1')
    await arrival('outage/first', '1')
    proxy.close()
    for (const socket of sockets) socket.destroy()
    await put('outage/last', '2')
  }
  const { text, exitCode } = await following('outage/', work, [], (proxy.address() as { port: number }).port)
  expect(exitCode).toBe(1)
  expect(text).toMatch(/stopped: copied up to revision \d+ of etcd; later changes may be missing/)
})
