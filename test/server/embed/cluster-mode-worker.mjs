// An application in cluster mode. Two workers each start a node with the same address, and the results are printed.
import cluster from 'node:cluster'
import { once } from 'node:events'
import { join } from 'node:path'

const [directory, peer] = process.argv.slice(2)

if (cluster.isWorker) {
  const { startNode } = await import('quorate')
  process.on('message', (options) => {
    void startNode({ ...options, settings: { 'log-level': 'silent' } }).then(
      (node) => process.send({ port: node.httpAddress?.port }),
      (error) => process.send({ error: error.message }),
    )
  })
  process.send('ready')
} else {
  const workers = [cluster.fork(), cluster.fork()]
  await Promise.all(workers.map((worker) => once(worker, 'message')))
  let count = 0
  const start = async (worker, options) => {
    worker.send({ dataDir: join(directory, `node${count++}`), ...options })
    return (await once(worker, 'message'))[0]
  }
  const [a, b] = workers
  const first = await start(a, { listen: '127.0.0.1:0' })
  const anyPort = await start(b, { listen: '127.0.0.1:0' })
  const clientPort = await start(b, { listen: `127.0.0.1:${first.port}` })
  const member = { name: 'n1', cluster: { n1: peer } }
  const peerPorts = [await start(a, member), await start(b, member)]
  console.log(JSON.stringify({ first, anyPort, clientPort, peerPorts }))
  for (const worker of workers) worker.process.kill('SIGKILL')
}
