// The in-memory HTTP server of a simulated node, with simulated timers and seeded lease ids. An internal error is a
// violation, and every linearizable read is checked against the acknowledged writes and the model.
import { QuorateError } from '../../../src/api/errors.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { NodeWithValues } from '../../../src/node/facade.ts'
import type { QuorateNode } from '../../../src/node/quorate-node.ts'
import { MemoryServer } from '../../../src/server/embed/memory-server.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { Host } from './host.ts'

interface RunningNode {
  readonly name: string
  readonly host: Host
  readonly node: QuorateNode
}

/** Each start of a node needs a new server. */
export function simulatedServer(cluster: SimulatedCluster, prng: Prng, running: RunningNode): MemoryServer {
  const { world } = cluster
  const { node } = running
  return new MemoryServer({
    node,
    nodeFor: (credentials, caller) => withObservedReads(cluster, running, node.nodeFor(credentials, caller)),
    versions: { release: 'simulated', node: 'simulated' },
    logger: {
      debug: () => {},
      error: (fields: { err?: unknown }) => world.violate(`a request failed: ${String(fields.err)}`),
    },
    onAssertionFailure: (error) => world.violate(`an assertion failed in a request: ${error.message}`),
    newLeaseId: () => [prng.uint32() >>> 1, prng.uint32()].map((part) => part.toString(16).padStart(8, '0')).join(''),
    wallMs: () => world.nowMs,
    after: (delayMs, callback) => {
      const planned = world.after(delayMs, callback)
      return { cancel: () => void (planned.callback = undefined) }
    },
  })
}

function withObservedReads(
  { observer }: SimulatedCluster,
  { name, host }: RunningNode,
  view: NodeWithValues,
): NodeWithValues {
  const read: NodeWithValues['read'] = (key, options, done) => {
    const { revisionMax: floor, appliedMax: after } = observer
    view.read(key, options, (outcome, timing) => {
      if (host.isAlive && options.consistency === 'linearizable' && !(outcome instanceof QuorateError)) {
        const { entry, revision } = outcome
        observer.onRead(name, floor, revision)
        observer.oracle.onRead(name, key, entry, revision, { after, revision })
      }
      done(outcome, timing)
    })
  }
  return new Proxy(view, {
    get(target, property) {
      if (property === 'read') return read
      const member: unknown = Reflect.get(target, property)
      return typeof member === 'function' ? (member.bind(target) as unknown) : member
    },
  })
}
