// A gRPC server with a constant response, as a system with one node. It measures the cost of `node:http2` alone, which
// bounds the throughput of any store that uses it.
import { connect } from 'node:net'
import { execPath } from 'node:process'
import { fileURLToPath } from 'node:url'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, until, type RunningNode, type RunningSystem, type System } from './system.ts'

const PROGRAM = fileURLToPath(new URL('../grpc-floor-server.ts', import.meta.url))

export const grpcFloor: System = {
  name: 'node:http2 with a constant response',
  version: `on Node.js ${process.version}`,
  promises: 'no guarantees: one process that stores nothing',
  start,
}

async function start(dir: string): Promise<RunningSystem> {
  const port = (await freePorts(1))[0]!
  const server = new ServerProcess(execPath, ['--import', 'tsx', PROGRAM, String(port)]).start()
  const node: RunningNode = {
    name: grpcFloor.name,
    url: `http://127.0.0.1:${port}`,
    dataDir: dir,
    process: server,
    ready: () =>
      until(`${grpcFloor.name} to listen on port ${port}`, async () => {
        server.assertRunning()
        return (await isListening(port)) ? true : undefined
      }).then(() => undefined),
  }
  return await startedSystem(dir, [node], () => Promise.resolve(true))
}

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
