// Where the data of stores ends up on real processes: in copies that were set aside, in open files, and in backups.
import { readdirSync, readFileSync, readlinkSync, rmSync, constants, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { BIN, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'
import { callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

let cluster: StoreCluster
let orders
beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: 2 })
  orders = await cluster.createStore('orders', { on: ['n1'] })
  await cluster.createStore('events', { on: ['n2'] })
  await cluster.put(orders, 'n1', 'a', 'secret')
})
afterAll(() => cluster?.close())

const quorate = (...args) =>
  run(process.execPath, [BIN, ...args, '--endpoints', cluster.machine('n1').url, '--timeout', '60s']).then(
    ({ stdout, stderr }) => ({ code: 0, stdout, stderr }),
    ({ code, stdout, stderr }) => ({ code, stdout, stderr }),
  )
const json = async (...args) => JSON.parse((await quorate(...args, '--json')).stdout)

/** Enforces accounts in the store at `url`, and returns its admin token. */
async function enforce(url) {
  const { token } = (await callWhenAvailable('POST', `${url}/v1/auth/init`, { body: {} })).json
  await callWhenAvailable('POST', `${url}/v1/auth`, { token, body: { mode: 'enforce' } })
  return token
}

it("a store's process holds no file of main", async () => {
  const [{ pid }] = cluster.children({ store: 'orders' })
  const paths = () => readdirSync(`/proc/${pid}/fd`).map((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`))
  // A descriptor can be closed while the list is read.
  await expect.poll(paths).toContainEqual(expect.stringContaining(cluster.directory(orders, 'n1')))
  await expect.poll(paths).not.toContainEqual(expect.stringContaining(join(cluster.machine('n1').dataDir, 'groups')))
})

it('purge names the copies that a move and a restore have left, keeps them, and fails', async () => {
  expect(await json('purge', 'a', '--store', 'orders')).not.toHaveProperty('previousCopies')
  const file = join(temporaryDirectory(), 'orders.backup')
  await quorate('backup', file, '--store', 'orders')
  await cluster.moveStore('orders', 'n1', 'n2')
  const target = ['--data-dir', cluster.machine('n2').dataDir, '--name', 'n2']
  expect(await quorate('restore', file, '--store', 'orders', ...target, '--replace', '--wait')).toMatchObject({
    code: 0,
  })
  const copyOn = async (machine) => {
    const name = await until(`${machine} has set its copy aside`, () => cluster.previousCopies(orders, machine)[0])
    return { store: 'orders', machine, path: join(cluster.directory(orders, machine), name) }
  }
  const copies = [await copyOn('n2'), await copyOn('n1')]

  const { code, stdout, stderr } = await quorate('purge', 'a', '--force', '--store', 'orders')
  expect([code, stderr]).toEqual([1, expect.stringContaining('previous copies may still contain')])
  expect(await quorate('purge', 'a', '--force')).toMatchObject({ code: 0 })
  const atStore = run(process.execPath, [
    BIN,
    'purge',
    'a',
    '--force',
    '--store=main',
    '--timeout',
    '60s',
    '--endpoints',
    cluster.url(orders, 'n2'),
  ])
  await expect(atStore).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringContaining(`${copies[1].path} on n1`),
  })
  for (const { path, machine } of copies) expect(stdout).toContain(`warning: ${path} on ${machine} is a previous copy`)
  const [own, all] = await Promise.all(
    ['orders', 'main'].map((store) => quorate('purge', '--status', '--json', '--store', store)),
  )
  expect([own.code, all.code]).toEqual([1, 1])
  expect(JSON.parse(own.stdout)).toMatchObject({ complete: true, previousCopies: copies })
  expect(JSON.parse(all.stdout).previousCopies).toEqual(expect.arrayContaining(copies))
  expect(await json('purge', 'a', '--force', '--store', 'events')).not.toHaveProperty('previousCopies')
  for (const { path } of copies) expect(readdirSync(path)).toContain('identity')
})

it('purge fails while a machine that may have a copy is down', async () => {
  const three = await StoreCluster.start({ nodes: 3 })
  onTestFinished(() => three.close())
  await three.createStore('vault', { on: ['n1'] })
  await three.kill('n3')
  const purge = (...args) => run(process.execPath, [BIN, 'purge', ...args, '--endpoints', three.machine('n1').url])
  const failure = { code: 5, stdout: expect.stringMatching(/n3 (is down|may have a previous copy)/) }
  await expect(purge('--status', '--timeout', '60s')).rejects.toMatchObject(failure)
  await expect(purge('a', '--force', '--store', 'vault', '--timeout', '60s')).rejects.toMatchObject(failure)

  await three.kill('n2')
  await expect(purge('--status', '--store', 'vault', '--timeout', '60s')).rejects.toMatchObject(failure)
})

it("with a store's own token, purge fails until the copy on a former host has been deleted", async () => {
  const two = await StoreCluster.start({ nodes: 2 })
  onTestFinished(() => two.close())
  const vault = await two.createStore('vault', { on: ['n1'] })
  await two.moveStore('vault', 'n1', 'n2')
  const name = await until('n1 has set its copy aside', () => two.previousCopies(vault, 'n1')[0])
  const path = join(two.directory(vault, 'n1'), name)
  const env = { ...process.env, QUORATE_TOKEN: await enforce(two.url(vault, 'n2')), QUORATE_TIMEOUT: '60s' }
  const { url } = two.machine('n2')
  await enforce(url)
  const purge = () =>
    run(process.execPath, [BIN, 'purge', 'a', '--force', '--store=vault', '--endpoints', url], { env })
  await expect(purge()).rejects.toMatchObject({ code: 1, stdout: expect.stringContaining(`${path} on n1`) })
  rmSync(path, { recursive: true })
  expect((await purge()).stdout).not.toContain('warning')
})

it('a former host that has missed a restore is never reported as clean', async () => {
  const three = await StoreCluster.start({ nodes: 3 })
  onTestFinished(() => three.close())
  const vault = await three.createStore('vault', { on: ['n3'] })
  const { url, dataDir } = three.machine('n1')
  const file = join(temporaryDirectory(), 'vault.backup')
  await run(process.execPath, [BIN, 'backup', file, '--store=vault', '--endpoints', url, '--timeout=60s'])
  await three.kill('n3')
  await run(process.execPath, [BIN, 'restore', file, '--store=vault', '--data-dir', dataDir, '--name=n1', '--replace'])
  const statuses = []
  const poll = async () => {
    const { status, json: body } = await callWhenAvailable('GET', `${three.url(vault, 'n1')}/v1/purge`)
    if (status === 200) statuses.push(body)
    return statuses.at(-1)
  }
  await until('the restored store responds', poll)
  await Promise.all([three.startAll(), until('n3 lists its copy', async () => (await poll()).previousCopies)])
  expect(statuses.filter((status) => !status.previousCopies && !status.uncheckedMachines?.includes('n3'))).toEqual([])
})

it("a machine's stderr stays non-blocking after a store's process has exited", () => {
  const { pid, output } = cluster.machine('n1')
  expect(cluster.children({ machine: 'n1' })).toEqual([])
  expect(output).toContain('"node":"orders.n1"')
  const [, flags] = /flags:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/fdinfo/2`, 'utf8'))
  expect(Number.parseInt(flags, 8) & constants.O_NONBLOCK).not.toBe(0)
})

it('a backup to a file saves main, and fails because of the other stores; an export names them', async () => {
  const file = join(temporaryDirectory(), 'saved')
  const saved = await quorate('backup', file, '--json')
  expect([saved.code, JSON.parse(saved.stdout).omittedStores]).toEqual([1, ['events', 'orders']])
  expect(JSON.parse(saved.stderr).error.message).toMatch(
    /not saved: events, orders\. .*directory or bucket.*--store main/,
  )
  await run(process.execPath, [BIN, 'backup', 'verify', file, '--quick'])
  expect(await quorate('backup', '-')).toMatchObject({ code: 1, stdout: expect.stringMatching(/./) })
  const { code, stdout, stderr } = await quorate('export', '--output', file, '--json')
  expect([code, JSON.parse(stdout).omittedStores]).toEqual([0, ['events', 'orders']])
  expect(stderr).toMatch(/^warning: only the store main was saved, not events, orders\. .*--store/)
  expect(await quorate('backup', file, '--store', 'main')).toMatchObject({ code: 0, stderr: '' })
  expect(await quorate('export', '--prefix', 'a')).toMatchObject({ code: 0, stderr: '' })
})

it('a backup to a directory saves every store with its own token, and names those that it could not save', async () => {
  const [directory, tokens] = [temporaryDirectory(), temporaryDirectory()]
  const url = cluster.url(await cluster.ready('events'), 'n2')
  const token = await enforce(url)

  const partial = await quorate('backup', join(directory, 'partial'), '--all-stores')
  expect(partial.code).not.toBe(0)
  expect(partial.stdout).toMatch(/^main: .*\norders: .* 1 keys .*\n$/)
  expect(partial.stderr).toMatch(/error: these stores were not saved: events\n$/)
  expect(await quorate('backup', `${directory}/plain/`)).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^main: .*\norders: .*\n$/),
  })

  writeFileSync(join(tokens, 'events.token'), token)
  const { code, stdout, stderr } = await quorate('backup', directory, '--store-tokens', tokens, '--json')
  expect([code, stderr]).toEqual([0, ''])
  const saved = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(saved.map(({ store }) => store)).toEqual(['main', 'events', 'orders'])
  for (const { store, file } of saved) {
    await run(process.execPath, [BIN, 'backup', 'verify', file, '--quick', '--store', store])
    const inDirectory = run(process.execPath, [BIN, 'backup', 'verify', directory, '--store', store])
    await expect(inDirectory).rejects.toThrow(`pass its path, such as ${file}`)
  }

  for (const args of [
    ['-', '--all-stores'],
    [directory, '--all-stores', '--store', 'orders'],
    [directory, '--store-tokens', tokens, '--store', 'orders'],
    [join(directory, 'file'), '--store-tokens', tokens],
  ])
    expect((await quorate('backup', ...args)).code, args.join(' ')).toBe(2)
  const atStore = ['backup', directory, '--all-stores', '--timeout', '60s', '--endpoints', cluster.url(orders, 'n2')]
  await expect(run(process.execPath, [BIN, ...atStore])).rejects.toMatchObject({ code: 2 })
})
