// A client that bypasses the library: it sends each request to one node and never retries, which tests the guarantees
// of the nodes themselves.
import type { CommandResult } from '../../../src/api/command-results.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { rangeOfKey } from '../../../src/api/ranges.ts'
import { assert, present } from '../../../src/lib/assert.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { NodeReadResult } from '../../../src/node/facade.ts'
import { outputOfRead, outputOfResult } from '../linearizability/models/quorate-types.ts'
import type { SimulatedCluster } from './cluster.ts'
import { drawMs } from './links.ts'
import type { Member } from './member.ts'
import type { Caller, Reply, Request } from './workload.ts'

/** Beyond the node's own time limit: the node's answer tells more. Milliseconds. */
const PATIENCE_MS = 100

export class DirectClient implements Caller {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  #favourite: Member

  constructor(cluster: SimulatedCluster, prng: Prng) {
    this.#cluster = cluster
    this.#prng = prng
    this.#favourite = this.#any()
  }

  ask(request: Request, done: (reply: Reply) => void): void {
    const { world } = this.#cluster
    if (this.#prng.chance(1, 5)) this.#favourite = this.#any()
    const member = this.#favourite
    const { host } = member
    if (!member.isUp || host === undefined) {
      // The connection is refused: the write was certainly not applied, and the next call goes to another node.
      this.#favourite = this.#any()
      world.after(drawMs(this.#prng, 0.1, 1), () => done({ kind: 'not-applied', code: 'UNREACHABLE' }))
      return
    }
    let isOver = false
    const end = (reply: Reply): void => {
      if (isOver) return
      isOver = true
      late.callback = undefined
      // A node that is cut off for good would give this answer for ever.
      if (reply.kind === 'not-applied' && reply.code === 'NO_LEADER') this.#favourite = this.#any()
      done(reply)
    }
    const late = world.after(request.timeoutMs + PATIENCE_MS, () => end({ kind: 'unknown' }))
    const response = (reply: Reply): void => void world.after(drawMs(this.#prng, 0.05, 0.5), () => end(reply))
    world.after(drawMs(this.#prng, 0.05, 0.5), () => host.input(() => submit(this.#cluster, member, request, response)))
  }

  #any(): Member {
    const { members } = this.#cluster
    return present(members[this.#prng.below(members.length)], 'a member')
  }
}

/** Sends every request to this member, whether or not it is running. */
export const callerOf = (cluster: SimulatedCluster, member: Member): Caller => ({
  ask: (request, done) => {
    const late = cluster.world.after(request.timeoutMs + PATIENCE_MS, () => done({ kind: 'unknown' }))
    member.host?.input(() =>
      submit(cluster, member, request, (reply) => {
        if (late.callback === undefined) return
        late.callback = undefined
        done(reply)
      }),
    )
  },
})

/** Asks a running node. Answers after the death of its process are dropped. */
export function submit(
  cluster: SimulatedCluster,
  member: Member,
  request: Request,
  response: (reply: Reply) => void,
): void {
  const { node, host } = member
  if (node === undefined || host === undefined) return
  noteDeposed(cluster, member, request)
  let responses = 0
  const once = (reply: () => Reply): void => {
    if (!host.isAlive) return
    if (++responses > 1) cluster.world.violate(`${member.name} answered a ${request.kind} ${responses} times`)
    else response(reply())
  }
  if (request.kind === 'command') {
    const { command, timeoutMs } = request
    const done = (outcome: CommandResult | QuorateError): void =>
      once(() =>
        outcome instanceof QuorateError ? rejection(outcome, outcome.outcome) : { kind: 'result', result: outcome },
      )
    if (request.isAcquired && command.op === 'lock') node.unrestricted.acquire(command, timeoutMs, done)
    else node.write(command, timeoutMs, done)
    return
  }
  if (request.kind === 'write') {
    const { command, timeoutMs } = request
    node.write(command, timeoutMs, (outcome) =>
      once(() =>
        outcome instanceof QuorateError
          ? rejection(outcome, outcome.outcome)
          : { kind: 'answered', output: outputOfResult(outcome, command.wantsPrevious) },
      ),
    )
    return
  }
  const { key, timeoutMs } = request
  const options = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
  const { revisionMax: floor, appliedMax: after } = cluster.observer
  const onRead = (outcome: NodeReadResult | QuorateError): void => {
    if (host.isAlive && !(outcome instanceof QuorateError)) {
      const { entry, revision } = outcome
      cluster.observer.onRead(member.name, floor, revision)
      cluster.observer.oracle.onRead(member.name, key, entry, revision, { after, revision })
    }
    once(() =>
      outcome instanceof QuorateError
        ? rejection(outcome, 'not-applied')
        : { kind: 'answered', output: outputOfRead(outcome) },
    )
  }
  // The timeout is random, so a quarter of the reads in the checked history are read-only transactions.
  if (timeoutMs % 4 !== 1) return node.unrestricted.read(key, options, onRead)
  const get = {
    op: 'get',
    range: rangeOfKey(key),
    limit: 1,
    reverse: false,
    keysOnly: false,
    countOnly: false,
  } as const
  node.write({ op: 'txn', compares: [], success: [get], failure: [] }, timeoutMs, (outcome) => {
    if (outcome instanceof QuorateError) return onRead(outcome)
    assert(outcome.kind === 'txn' && outcome.results[0]?.kind === 'range', 'expected the result of a get')
    onRead({ entry: outcome.results[0].entries[0], revision: outcome.revision, stalenessMs: undefined })
  })
}

const rejection = ({ code }: QuorateError, outcome: 'not-applied' | 'unknown'): Reply =>
  outcome === 'unknown' ? { kind: 'unknown' } : { kind: 'not-applied', code }

export function noteDeposed(
  { observer, situations }: SimulatedCluster,
  { node }: Member,
  { kind }: Pick<Request, 'kind'>,
): void {
  const status = node?.status()
  if (status?.role !== 'leader' || status.term >= observer.ledTerm) return
  situations.met(kind === 'read' ? 'read-while-deposed' : 'write-while-deposed')
}
