// Discovery: asks a node known only by its address for its identity and its members. Each request uses its own
// connection.
import { deferred } from '../lib/deferred.ts'
import type { Clock, Logger, MemberInfo, PeerHandlers, PeerHello } from '../node/ports.ts'
import { Counters } from './counters.ts'
import { dial } from './dial.ts'
import type { Environment } from './environment.ts'
import { FRAME } from './frame.ts'
import type { Frame } from './frame.ts'
import { PROTOCOL_VERSIONS } from './handshake.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { decodeControlAnswer, encodeControl, encodeJson, refuseFrame } from './link-codec.ts'
import { RateLimitedLog } from './rate-limited-log.ts'

const REQUEST = 1
/** A placeholder for the id and name that the caller does not know. */
const ANYBODY = { id: '0'.repeat(16), name: '-' }

/** No response was received. The request may or may not have arrived. */
export class Unanswered extends Error {
  override readonly name = 'Unanswered'
}

/** Sends the control request `introduce` and resolves with the response. */
export async function introduce(
  environment: Environment,
  address: string,
  body: unknown,
  timeoutMs: number,
): Promise<unknown> {
  const { limits, clock } = environment
  const answer = deferred<unknown>()
  const member: MemberInfo = { ...ANYBODY, peer: address }
  const refuse = (reason: string): void => answer.reject(new Error(`${address}: ${reason}`))
  const fail = (reason: string): void => answer.reject(new Unanswered(`${address}: ${reason}`))
  const onFrame = (frame: Frame): void => {
    if (frame.type !== FRAME.controlAnswer) return refuseFrame(frame, 'introduction')
    const { isOk, body: said } = decodeControlAnswer(frame, limits.controlBytesMax)
    if (isOk) answer.resolve(said)
    else refuse(String(said))
  }
  const attempt = dial(environment, member, 'introduction', {
    onAccepted: (connection) => {
      connection.send(encodeControl(REQUEST, 'introduce', encodeJson(body)))
      return { onFrame, onClose: fail }
    },
    onRefused: ({ detail }) => refuse(detail),
    onFailed: fail,
  })
  const timer = clock.after(timeoutMs, () => fail(`no answer within ${timeoutMs} ms`))
  try {
    return await answer.promise
  } finally {
    timer.cancel()
    attempt.close('the question is answered')
  }
}

/**
 * Fences a member of a lost cluster by dialling it with that cluster's id, which prompts it to dial back and be
 * rejected. Only a callee can send an authenticated rejection (handshake.ts), and nothing else stops a node of release
 * 0.2.0.
 */
export function summon(environment: Environment, clusterId: string, member: MemberInfo, timeoutMs: number): void {
  const handshake = { ...environment.handshake, clusterId, admit: () => undefined }
  const attempt = dial({ ...environment, handshake }, member, 'raft', {
    onAccepted: () => ({ onFrame: nothing, onClose: nothing }),
    onRefused: nothing,
    onFailed: nothing,
  })
  environment.clock.after(timeoutMs, () => attempt.close('it had time to call back'))
}

export interface Stranger {
  readonly name: string
  readonly version: string
  /** The peer secrets. The first one is tried first. */
  readonly secrets: readonly string[]
  readonly clock: Clock
  readonly logger: Logger
  random(bytes: number): Uint8Array
}

/** Like {@link introduce}, for a process that is not a node yet. */
export function introduceStranger(
  stranger: Stranger,
  address: string,
  body: unknown,
  timeoutMs: number,
): Promise<unknown> {
  const { clock, logger, secrets } = stranger
  const hex = (bytes: number): string => Buffer.from(stranger.random(bytes)).toString('hex')
  const { name, version } = stranger
  const self: PeerHello = { id: hex(8), name, boot: 0, incarnation: hex(16), url: '', version }
  const environment: Environment = {
    limits: TRANSPORT_LIMITS,
    clock,
    logger,
    // Most addresses do not respond while a cluster is starting. The caller logs what matters.
    log: new RateLimitedLog(SILENT, clock, TRANSPORT_LIMITS.logMs),
    counters: new Counters(),
    handlers: NO_HANDLERS,
    connections: new Set(),
    encrypting: new Set(),
    handshake: {
      clusterId: ANYBODY.id,
      self,
      secrets,
      versions: PROTOCOL_VERSIONS,
      members: new Map(),
      random: (bytes) => stranger.random(bytes),
      admit: () => undefined,
    },
  }
  return introduce(environment, address, body, timeoutMs)
}

const nothing = (): void => {}
const SILENT: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing }

/** This process does not listen, so it receives no requests. */
const NO_HANDLERS: PeerHandlers = {
  admit: () => undefined,
  mustEncrypt: () => false,
  onRefused: nothing,
  onMessage: nothing,
  onForward: nothing,
  onControl: () => Promise.reject(new Error('this process is not a node yet')),
  onSnapshot: () => Promise.reject(new Error('this process is not a node yet')),
  onConnection: nothing,
  onGone: nothing,
}
