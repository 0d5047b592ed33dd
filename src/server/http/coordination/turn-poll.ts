// A long poll that waits until the queue entry of a lease holds its lock. It only reads, so the entry is unaffected if
// the request fails, and the client can continue on any node.
import type { LeaseId, LockKind } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { LEASE_ID_FORM, isLeaseId } from '../../../lib/identifiers.ts'
import type { CoordinationView, LockQueueEntry, NodeReadOptions } from '../../../node/facade.ts'
import { allowIdle, staleStateError } from '../connections/streams.ts'
import type { HttpContext } from '../context.ts'
import { endpoint, type HttpEndpoint } from '../endpoint.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'
import * as param from '../parsing/parameters.ts'
import { timeoutMs, waitMs } from '../parsing/query.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import { isQuorateError } from '../responses/responder.ts'
import { queueDocument } from './lock-json.ts'

interface Turn {
  readonly kind: LockKind
  readonly name: KeyString
  readonly lease: LeaseId
  readonly waitMs: number
}

export const turnPollEndpoint = (kind: LockKind): HttpEndpoint =>
  endpoint({
    method: 'GET',
    path: `/v1/${kind}s/{name}`,
    when: 'lease',
    summary: 'Wait until a queue entry is the holder',
    permission: { byNode: 'lock' },
    // A waiter learns from this response that it holds the lock.
    changes: 'locks',
    parameters: {
      lease: param.text('Respond with 200 only if the queue entry with this lease is the holder; 404 if there is none'),
      wait: param.duration('With lease: wait up to this long for the entry to become the holder'),
      ...param.TIMEOUT,
      ...param.REQUIRE_LEADER,
    },
    responses: {
      200: { description: 'The entry is the holder', json: kind === 'lock' ? 'LockInfoAnswer' : 'ElectionInfoAnswer' },
      204: { description: 'The entry is still waiting' },
    },
    errors: [404],
    handle({ context, request, reply, subject: name, query: parameters }) {
      const lease = parameters.get('lease') ?? ''
      if (!isLeaseId(lease)) throw new QuorateError('BAD_PARAMETER', `The parameter lease must be ${LEASE_ID_FORM}.`)
      const turn = { kind, name, lease, waitMs: waitMs(parameters) ?? 0 }
      check(context, request, reply, turn, { ...DEFAULT_READ, timeoutMs: timeoutMs(parameters) })
    },
  })

function check(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  turn: Turn,
  options: NodeReadOptions,
): void {
  const { responder } = context
  const { kind, name, lease } = turn
  const find = (view: CoordinationView): object | 'waiting' | 'absent' => {
    const { holder, queue } = view.lock(kind, name)
    if (holder?.lease === lease) return queueDocument(view, kind, name)
    return queue.some((entry) => entry.lease === lease) ? 'waiting' : 'absent'
  }
  responder.nodeFor(request).inspect(options, find, (outcome) => {
    responder.guarded(request, reply, () => {
      if (isQuorateError(outcome)) throw outcome
      const { found, revision } = outcome
      if (found === 'absent')
        throw new QuorateError('LEASE_NOT_FOUND', `This lease is not in the queue of the ${kind}.`)
      if (found !== 'waiting') responder.json(reply, 200, found, revision)
      else if (turn.waitMs === 0) sendWaiting(context, reply, revision)
      else awaitTurn(context, request, reply, turn)
    })
  })
}

function awaitTurn(context: HttpContext, request: HttpRequest, reply: HttpReply, turn: Turn): void {
  const { responder, streams } = context
  let observation: { cancel(): void } | undefined
  let isOver = false
  const finish = (respond: () => void): void => {
    if (isOver) return
    isOver = true
    registration.leave()
    timer.cancel()
    observation?.cancel()
    responder.guarded(request, reply, respond)
  }
  const fail = (error: unknown): void =>
    finish(() => {
      throw error
    })
  const onEnd = (): void => {
    const info = responder.node.nodeInfo()
    const error = staleStateError(info, request)
    if (error !== undefined) fail(error)
    else finish(() => sendWaiting(context, reply, info.revision))
  }
  const onHolder = (holder: LockQueueEntry | undefined): void => {
    // This node has just applied the change, so it needs no further confirmation from the leader.
    if (holder?.lease === turn.lease)
      finish(() => check(context, request, reply, turn, { ...DEFAULT_READ, consistency: 'stale' }))
  }
  const registration = streams.register(request, { onGone: () => finish(() => {}), onDrain: onEnd })
  const timer = context.after(turn.waitMs, onEnd)
  allowIdle(reply, turn.waitMs)
  try {
    observation = responder.nodeFor(request).observe(turn.kind, turn.name, onHolder, fail)
  } catch (error) {
    fail(error)
  }
}

function sendWaiting({ responder }: HttpContext, reply: HttpReply, revision: number): void {
  responder.finish(reply, 204, [...responder.head(revision), 'Cache-Control', 'no-store'], undefined)
}
