// Routes the peer connections of a real cluster through relays, so that a test can partition a node from its peers
// while its clients still reach it, or slow down the links.
import { connect, type Server, type Socket } from 'node:net'
import { present } from '../../src/lib/assert.ts'
import { decodeHello } from '../../src/transport/handshake-codec.ts'
import { claimBlock, listen, RealNode, stopListening, type RealCluster } from './real-cluster.ts'

/** A connection starts with the magic and the fixed fields of the hello frame. The last is the header's length. */
const HELLO_OFFSET = 4 + 12

/** Each node sends through one such link, which all its connections share. */
export interface ThinLink {
  /** The delay in one direction. */
  readonly delayMs: number
  readonly bytesPerMs: number
  /** A connection is not read again until its data is this close to being sent. */
  readonly queueMs: number
}

const PIECE_BYTES = 16_384

export class PeerRelays {
  /** Must not be unset while data flows. */
  link: ThinLink | undefined
  /** With `link`, the name of the only node whose connections are delayed. By default, all are. */
  distant: string | undefined
  /** When each node's link will have sent all queued data. */
  readonly #idleAtMs = new Map<string | undefined, number>()
  /** The name of the node whose peer traffic is dropped silently, in both directions. */
  partitioned: string | undefined
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  /** Takes over the peer addresses of a cluster that has not been started. */
  static async insert(cluster: RealCluster): Promise<PeerRelays> {
    const relays = new PeerRelays()
    const firstPort = (await claimBlock()) + 1
    const nodes: RealNode[] = []
    for (const [at, { name, url, dataDir, args, bin }] of cluster.nodes.entries()) {
      const valueAt = args.indexOf('--peer-listen') + 1
      const server = present(await listen(Number(args[valueAt]!.split(':')[1])), `the peer port of ${name}`)
      relays.#servers.push(server.on('connection', (socket) => relays.#relay(socket, name, firstPort + at)))
      const moved = args.map((arg, index) => (index === valueAt ? `127.0.0.1:${firstPort + at}` : arg))
      nodes.push(new RealNode(name, url, dataDir, moved, bin))
    }
    cluster.nodes = nodes
    return relays
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(this.#servers.map(stopListening))
  }

  #relay(caller: Socket, calleeName: string, port: number): void {
    const callee = connect(port, '127.0.0.1')
    let start = Buffer.alloc(0)
    let callerName: string | undefined
    caller.on('data', (bytes: Buffer) => {
      if (callerName === undefined) callerName = callerIn((start = Buffer.concat([start, bytes])))
    })
    const forward = (from: Socket, to: Socket): void => {
      this.#sockets.add(from.setNoDelay())
      const send = this.#sender(from, to, () => [undefined, callerName, calleeName].includes(this.distant))
      from.on('data', (bytes: Buffer) => {
        const { partitioned } = this
        if (partitioned === undefined || (partitioned !== calleeName && partitioned !== callerName))
          send(bytes, from === caller ? callerName : calleeName)
      })
      from.on('error', () => to.destroy())
      from.on('close', () => {
        this.#sockets.delete(from)
        to.destroy()
      })
    }
    forward(caller, callee)
    forward(callee, caller)
  }

  /** Returns a function that passes data through the link of the node that sent it. */
  #sender(from: Socket, to: Socket, isDelayed: () => boolean): (bytes: Buffer, name: string | undefined) => void {
    const pieces: Buffer[] = []
    return (bytes, name) => {
      const { link } = this
      if (link === undefined) {
        to.write(bytes)
        return
      }
      const now = performance.now()
      let queuedMs = Math.max(0, (this.#idleAtMs.get(name) ?? 0) - now)
      for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
        pieces.push(bytes.subarray(at, at + PIECE_BYTES))
        queuedMs += pieces.at(-1)!.length / link.bytesPerMs
        // Timers may fire out of order, so each one writes the oldest piece.
        setTimeout(() => to.write(pieces.shift()!), queuedMs + (isDelayed() ? link.delayMs : 0))
      }
      this.#idleAtMs.set(name, now + queuedMs)
      // Small messages fit into any TCP window. Pausing for each one would limit their rate.
      if (queuedMs <= link.queueMs || bytes.length < PIECE_BYTES) return
      from.pause()
      setTimeout(() => from.resume(), queuedMs - link.queueMs)
    }
  }
}

/** Returns undefined until the hello is complete. */
function callerIn(start: Buffer): string | undefined {
  if (start.length < HELLO_OFFSET) return undefined
  const end = HELLO_OFFSET + start.readUInt32LE(HELLO_OFFSET - 4)
  return start.length < end ? undefined : decodeHello(start.subarray(HELLO_OFFSET, end)).caller.name
}
