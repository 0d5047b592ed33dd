// The transport of a single node that has no peer port.
import { microtask } from '../lib/microtask.ts'
import type { ForwardAnswer, PeerTransport } from '../node/ports.ts'

const nobody = (): Promise<never> => Promise.reject(new Error('this node has no port for other nodes'))

export class NoPeers implements PeerTransport {
  start(): Promise<void> {
    return Promise.resolve()
  }

  setMembers(): void {}
  review(): void {}
  summon(): void {}
  send(): void {}
  introduce = nobody
  control = nobody
  sendSnapshot = nobody

  forward(_to: unknown, _number: unknown, _commands: unknown, done: (answer: ForwardAnswer) => void): void {
    microtask(() => done({ kind: 'unsent' }))
  }

  hello(): undefined {}

  stats(): Readonly<Record<string, number>> {
    return {}
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}
