// Servers without replication or a disk, each as a system with one node. They measure the cost of a protocol library
// alone, which bounds the throughput of any store that uses it.
import { connect } from 'node:net'
import { execPath } from 'node:process'
import { fileURLToPath } from 'node:url'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, until } from './system.ts'
import type { RunningNode, System } from './system.ts'

export const ceiling = referenceServer(
  'Fastify with a Map',
  new URL('../ceiling-server.ts', import.meta.url),
  'no guarantees: one process with a Map in memory',
)

export const grpcFloor = referenceServer(
  'node:http2 with a constant response',
  new URL('../grpc-floor-server.ts', import.meta.url),
  'no guarantees: one process that stores nothing',
)

/** `program` takes the port as its argument. */
function referenceServer(name: string, program: URL, promises: string): System {
  const start: System['start'] = async (dir) => {
    const port = (await freePorts(1))[0]!
    const server = new ServerProcess(execPath, ['--import', 'tsx', fileURLToPath(program), String(port)]).start()
    const node: RunningNode = {
      name,
      url: `http://127.0.0.1:${port}`,
      dataDir: dir,
      process: server,
      ready: () =>
        until(`${name} to listen on port ${port}`, async () => {
          server.assertRunning()
          return (await isListening(port)) ? true : undefined
        }).then(() => undefined),
    }
    return startedSystem(dir, [node], () => Promise.resolve(true))
  }
  return { name, version: `on Node.js ${process.version}`, promises, start }
}

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
