// Which node directory a restore reads, for each kind of path that an operator may pass.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { machineOfDirectory, resolveSource, storeOfDirectory } from '../../src/restore/store-sources.ts'
import { writeIdentity } from '../../src/storage/identity-file.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { markRestored, nodeDirectory } from '../../src/stores/store-directory.ts'
import { identity, temporaryDirectory } from '../storage/support.ts'

const root = temporaryDirectory()
afterAll(() => root.remove())
const [machine, plain, twice, copied, empty] = ['machine', 'plain', 'twice', 'copied', 'empty'].map((name) =>
  join(root.path, name),
)
const [FIRST, SECOND, THIRD] = '123'.split('').map((digit) => digit.repeat(16))
const [orders, mail] = [FIRST, SECOND].map((id) => nodeDirectory(machine, id))

function createNode(path, name) {
  mkdirSync(path, { recursive: true })
  return writeIdentity(nodeFileSystem, join(path, 'identity'), { ...identity, name })
}

async function createStore(dataDir, id, name) {
  await markRestored(dataDir, { id, name })
  await createNode(nodeDirectory(dataDir, id), `${name}.eu.1`)
}

beforeAll(async () => {
  await Promise.all([createNode(machine, 'eu.1'), createNode(plain, 'ordersX'), createNode(copied, 'orders.eu.1')])
  await createStore(machine, FIRST, 'orders')
  await createStore(machine, SECOND, 'mail')
  await markRestored(machine, { id: THIRD, name: 'unstarted' })
  for (const id of [FIRST, SECOND]) await createStore(twice, id, 'orders')
})

it.each([
  ['main on a machine', machine, 'main', machine],
  ['a store on a machine', machine, 'orders', orders],
  ['another store on a machine', machine, 'mail', mail],
  ["a store's own directory", orders, 'orders', orders],
  ['a copy of that directory', copied, 'orders', copied],
  ['a path without data', empty, 'orders', empty],
])('finds %s', async (_, path, store, found) => {
  expect(await resolveSource(path, store)).toBe(found)
})

it.each([
  [machine, 'unstarted', /has no data of the store unstarted; it has \w+, \w+$/],
  [plain, 'orders', /has no data of the store orders$/],
  [twice, 'orders', /has several stores named orders; pass .*node or .*node$/],
])('rejects a machine without exactly one such store (%#)', async (path, store, message) => {
  await expect(resolveSource(path, store)).rejects.toMatchObject({
    code: 'INCOMPLETE',
    message: expect.stringMatching(message),
  })
})

const storesIf = (expected) =>
  Promise.all([machine, plain, orders, mail, copied].map((path) => storeOfDirectory(path, expected)))

it('the record of a directory names its store, and without one its member name only confirms a store', async () => {
  expect(await storesIf('orders')).toEqual(['main', 'main', 'orders', 'mail', 'orders'])
  expect(await storesIf('order')).toEqual(['main', 'main', 'orders', 'mail', 'main'])
})

it('a machine that has lost main is still known by its stores', async () => {
  expect(await Promise.all([plain, twice, empty].map(machineOfDirectory))).toEqual(['ordersX', 'eu.1', undefined])
})
