// A node that executes batches with the real state machine, over a connection that tests can break.
import { decodeBatchRequest, encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import type { BatchItemResponse, BatchItem } from '../../src/api/codec/batch-codec.ts'
import type { Command } from '../../src/api/commands.ts'
import { Client, TransportError } from '../../src/client/index.ts'
import type { ClientOptions } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { toEntry } from '../../src/node/reads/reads.ts'
import { Replica } from '../kv/replica.ts'
import { BATCH_TYPE } from '../support/batch-responses.ts'
import { FakeTransport } from '../support/fake-transport.ts'
import type { RequestOutcome } from './model-cluster.ts'

export const BIG = 20_000

export class ReplicaNode {
  readonly replica = new Replica()
  readonly commands: Command[] = []
  /** Chooses what happens to each request. */
  fate: (items: readonly BatchItem[]) => RequestOutcome = () => 'answered'
  /** Called before each command. */
  onCommand: (command: Command) => void = () => {}

  client(options: Partial<ClientOptions> = {}, seed = 'replica node'): Client {
    const transport = new FakeTransport({
      'http://a:1': async ({ body }) => {
        const items = decodeBatchRequest(body!)
        const fate = this.fate(items)
        if (fate === 'not sent') throw new TransportError('not-sent', 'nobody listens there')
        // Requests made in one turn arrive in any order.
        await new Promise((resolve) => void setImmediate(resolve))
        if (fate === 'lost request') throw new TransportError('broken', 'the connection broke')
        const answers = items.map((item) => this.#answer(item))
        if (fate === 'lost answer') throw new TransportError('broken', 'the connection broke')
        const headers = { ...BATCH_TYPE, 'quorate-node': 'a', 'quorate-term': '1' }
        return { status: 200, headers, body: encodeBatchResponse(answers) }
      },
    })
    return new Client({ endpoints: 'http://a:1', timeoutMs: 30_000, ...options }, { transport, prng: new Prng(seed) })
  }

  #answer(item: BatchItem): BatchItemResponse {
    const { state, meta } = this.replica
    if (item.op === 'read') {
      const pointer = state.peek(item.key)
      const entry = toEntry(pointer && state.record(pointer.at))
      return { kind: 'read', revision: meta.revision, stalenessMs: undefined, entry, ttlMs: undefined }
    }
    this.onCommand(item)
    this.commands.push(item)
    return { kind: 'result', result: this.replica.do(item) }
  }
}
