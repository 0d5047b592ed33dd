// Faults that leave a node serving: `doctor` reports each of them until its cause is removed.
import { chown, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'

let cluster
let n1
let orders
beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: 1 })
  n1 = cluster.machine('n1')
  orders = await cluster.createStore('orders', { on: ['n1'] })
})
afterAll(() => cluster.close())

const quorate = (...args) => run([...args, '--endpoints', n1.url, '--timeout', '30s'])
const doctor = async () => String((await quorate('doctor')).stdout)
const faults = async () => (await call('GET', `${n1.url}/v1/diagnostics`)).json.members[0].faults

it('a store directory that cannot be read', async () => {
  const directory = join(n1.dataDir, 'stores', '0123456789abcdef')
  // Unlike missing permissions, this also stops root.
  await mkdir(join(directory, 'store.json'), { recursive: true })
  await expect.poll(doctor).toMatch(/problem: n1 cannot read the directory of a store.*\n.*0123456789abcdef/)
  await rm(directory, { recursive: true })
  await expect.poll(faults).toEqual([])
})

it("a restore by another user than the node's writes nothing", async ({ skip }) => {
  if (process.geteuid() !== 0) skip('only root can change the owner of a file')
  const file = join(directoryWith(), 'backup')
  await quorate('backup', file, '--store', 'orders')
  await chown(join(n1.dataDir, 'identity'), 65_534, 0)
  onTestFinished(() => chown(join(n1.dataDir, 'identity'), 0, 0))
  const names = () => Promise.all([readdir(n1.dataDir), readdir(join(n1.dataDir, 'stores'))])
  const before = await names()
  const restored = await run([
    'restore',
    file,
    '--store',
    'orders',
    '--data-dir',
    n1.dataDir,
    '--name',
    'n1',
    '--replace',
  ])
  expect(restored).toMatchObject({ exitCode: 2, stderr: expect.stringContaining("sudo -u '#65534'") })
  expect(await names()).toEqual(before)
})

it('a purge without the space for a second state, in main and in a store', async () => {
  const metrics = async () => (await n1.http('GET', '/metrics')).text
  await cluster.kill('n1')
  n1.start(['--space-reserve', '1024GiB'])
  for (const offset of [0, orders.offset]) {
    const purge = () => call('POST', `${cluster.url({ offset }, 'n1')}/v1/purge`, { body: { key: 'secret' } })
    await expect.poll(purge).toMatchObject({ status: 202 })
  }
  await expect.poll(doctor).toMatch(/problem: a purge is failing on n1.*free disk space.*store orders.*failing purge/s)
  expect(await metrics()).toContain('\nquorate_purge_failing 1\n')

  await cluster.kill('n1')
  await cluster.startAll()
  await expect.poll(async () => (await quorate('purge', '--status')).exitCode).toBe(0)
  expect(await faults()).toEqual([])
  expect(await metrics()).toContain('\nquorate_purge_failing 0\n')
})

it('a damaged manifest of the only voter, which serves without room for a repair, and is repaired for a new member', async () => {
  await quorate('put', 'kept', 'value')
  const states = join(n1.dataDir, 'groups/0/state')
  const damage = async () => {
    const manifest = (await readdir(states, { recursive: true })).find((name) => /^\d+.MANIFEST-\d+$/.test(name))
    const intact = await readFile(join(states, manifest))
    await writeFile(join(states, manifest), 'bad!', { flag: 'r+' })
    return () => writeFile(join(states, manifest), intact, { flag: 'r+' })
  }
  await cluster.kill('n1')
  n1.start(['--space-reserve', '1024GiB'])
  await expect.poll(async () => (await quorate('get', 'kept')).exitCode).toBe(0)
  const undo = await damage()
  expect((await n1.http('GET', '/v1/backup')).text).toContain('files are damaged')
  await expect.poll(doctor).toMatch(/state of n1 is damaged.*MiB of free disk space.*do not restart n1/s)
  expect(String((await quorate('export')).stdout)).toContain('kept')

  await undo()
  await cluster.kill('n1')
  await cluster.startAll()
  await damage()
  const n2 = await cluster.newcomer('n2')
  n2.start()
  await n2.ready()
  expect(await faults()).toEqual([])
})
