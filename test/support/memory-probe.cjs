// Loaded into a process with --require. It serves the requests of probed-memory.ts on a socket that is named after the
// process id, so child processes can be measured too.
const { createServer } = require('node:net')
const { setImmediate: turn } = require('node:timers/promises')

const REQUESTS = {
  async measure() {
    require('node:v8').setFlagsFromString('--expose-gc')
    const collect = require('node:vm').runInNewContext('gc')
    collect()
    await turn()
    // Buffers are freed in the background. The second collection waits for that.
    collect({ type: 'minor' })
    return process.memoryUsage()
  },
  useUpSlab: () => [1, 2, 3].map(() => Buffer.allocUnsafe(Buffer.poolSize / 2 - 1).length),
}

const respond = async (socket, name) => socket.end(JSON.stringify(await REQUESTS[name]()))

if (require('node:worker_threads').isMainThread)
  createServer((socket) => socket.once('data', (name) => void respond(socket, name)))
    .listen(`${process.env.MEMORY_PROBES}/${process.pid}.socket`)
    .unref()
