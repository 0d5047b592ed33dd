// A client of a test cluster whose requests are recorded, and can be held back or changed.
import { onTestFinished } from 'vitest'
import { decodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Client, TransportError } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

export const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))

export async function recordedClient(options = {}, nodes = 1) {
  const cluster = await testCluster({ nodes, seed: 1, realTime: false })
  const ports = memoryPorts(cluster.endpoints, {})!
  const forward = (request) => ports.transport.send(request)
  let inFlight = 0
  const send = async (request) => {
    const items = request.path.startsWith('/v1/batch') ? decodeBatchRequest(Buffer.from(request.body)) : []
    const sent = { request, items, what: items[0]?.op ?? request.path.split(/[/?]/)[2] }
    world.sent.push(sent)
    world.inFlightMax = Math.max(world.inFlightMax, ++inFlight)
    try {
      return await (world.intercept(sent) ?? forward(request))
    } finally {
      inFlight--
    }
  }
  const transport = { send, stream: (request) => world.openStream(request), close: async () => {} }
  // Without the test kit's marks, the client behaves as it does in real time.
  const clock = { now: () => ports.clock.now(), after: (...timer) => ports.clock.after(...timer) }
  const client = new Client(
    { endpoints: cluster.endpoints, followAdvertised: false, ...options },
    { ...ports, transport, clock },
  )
  const world = {
    cluster,
    client,
    other: cluster.client(),
    sent: [],
    inFlightMax: 0,
    forward,
    openStream: (request) => ports.transport.stream!(request),
    /** Returns a response, or undefined to forward the request. */
    intercept: (_sent) => undefined,
    /** The number of items in each request of one kind. */
    sizesOf: (kind) => world.sent.filter(({ what }) => what === kind).map(({ items }) => items.length),
    /** Lets time pass until the promise settles. */
    async settle(promise) {
      let isSettled = false
      void Promise.allSettled([promise]).then(() => (isSettled = true))
      for (let steps = 0; steps < 1_000; steps++) if (!isSettled) await cluster.advance(50)
      return promise
    },
  }
  onTestFinished(() => world.settle(client.close()).then(() => cluster.close()))
  return world
}

/** The response of a node that never responds. */
export const silence = ({ cancellation }) =>
  new Promise((_, reject) => (cancellation.onCancel = () => reject(new TransportError('broken', 'cancelled'))))
