// The single Fastify process of ceiling-server.ts as a system with one node.
import { execPath } from 'node:process'
import { fileURLToPath } from 'node:url'
import { request } from 'undici'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, until } from './system.ts'
import type { RunningNode, System } from './system.ts'

const SERVER = fileURLToPath(new URL('../ceiling-server.ts', import.meta.url))

export const ceiling: System = {
  name: 'ceiling',
  version: `Fastify on Node.js ${process.version}`,
  promises: 'no guarantees: one process with a Map in memory',
  start: async (dir) => {
    const [port] = await freePorts(1)
    const url = `http://127.0.0.1:${port}`
    const server = new ServerProcess(execPath, ['--import', 'tsx', SERVER, String(port)]).start()
    const node: RunningNode = {
      name: 'ceiling',
      url,
      dataDir: dir,
      process: server,
      ready: () =>
        until(`the ceiling at ${url} to answer`, async () => {
          server.assertRunning()
          return (await isAnswering(url)) ? true : undefined
        }).then(() => undefined),
    }
    return startedSystem(dir, [node], () => Promise.resolve(true))
  },
}

async function isAnswering(url: string): Promise<boolean> {
  try {
    const response = await request(url, { headersTimeout: 1_000 })
    await response.body.dump()
    return true
  } catch {
    // The server is not listening yet. The caller will retry.
    return false
  }
}
