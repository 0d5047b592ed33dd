// Loads the npm client of ZooKeeper. The benchmark installs it on demand, so the types that it needs are declared here.
import { once, type EventEmitter } from 'node:events'
import { promisify } from 'node:util'
import { requireBeside } from './npm-clients.ts'
import type { BasicClient } from './workloads/store-client.ts'

type Callback<Result> = (error: Error | null, result: Result) => void

interface Session extends EventEmitter {
  connect(): void
  create(path: string, data: Buffer, callback: Callback<unknown>): void
  setData(path: string, data: Buffer, callback: Callback<unknown>): void
  getData(path: string, callback: Callback<Buffer>): void
}

/** All znodes are children of the root, so that none needs its parents to be created. */
const pathOf = (key: string): string => `/${key.replaceAll('/', '.')}`

export async function zooKeeperClient(module: string, url: string): Promise<BasicClient> {
  const library = requireBeside(module, 'node-zookeeper-client') as { createClient(address: string): Session }
  const session = library.createClient(new URL(url).host)
  session.connect()
  await once(session, 'connected')
  const create = promisify(session.create.bind(session))
  const setData = promisify(session.setData.bind(session))
  const getData = promisify(session.getData.bind(session))
  // ZooKeeper has no request that either creates or updates a znode. Each key has a single writer, which knows.
  const created = new Set<string>()
  return {
    get: async (key) => (await getData(pathOf(key))).toString(),
    async put(key, value) {
      await (created.has(key) ? setData : create)(pathOf(key), Buffer.from(value))
      created.add(key)
    },
  }
}
