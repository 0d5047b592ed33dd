// The handshake negotiates a protocol version, identifies both nodes, and proves that both know the secret.
//
//   caller  hello      ->           versions, cluster, caller, callee, nonce
//           <- challenge   callee   versions, cluster, callee, nonce; or a rejection
//           proof      ->           HMAC over hello and challenge
//           <- verdict     callee   HMAC over all messages and the decision: accepted, or rejected with a reason
//           ready      ->           or a rejection by the caller
//
// Both ends are state machines without I/O. A rejection in the verdict is authenticated. An earlier rejection is not,
// so it never stops a node.
import { SECURITY_VERSION } from '../api/cluster-version.ts'
import { unreachable } from '../lib/assert.ts'
import { DecodeError } from '../lib/bytes.ts'
import type { Admission, MemberInfo, PeerHello, PeerRefusal } from '../node/ports.ts'
import type { NodeId } from '../raft/types.ts'
import { encodeFrame, FRAME } from './frame.ts'
import type { Frame, FrameType, OutgoingFrame } from './frame.ts'
import {
  decodeChallenge,
  decodeHello,
  decodeProof,
  decodeRefusal,
  decodeVerdict,
  decodeVersions,
  encodeAnswer,
  encodeChallenge,
  encodeHello,
  encodeRefusal,
  isEqualProof,
  NONCE_BYTES,
  proofOf,
} from './handshake-codec.ts'
import type { Challenge, Channel, Hello, Refusal, VersionRange } from './handshake-codec.ts'

/** Callers that support this cluster version understand the rejection code `declared-lost`. */
const DECLARED_LOST_SINCE = 5

export const PROTOCOL_VERSIONS: VersionRange = { min: 1, max: 1 }

export interface HandshakeContext {
  readonly clusterId: string
  readonly self: PeerHello
  /**
   * The first secret is used for outgoing connections, and all are accepted on incoming ones. If there are none,
   * connections are not authenticated.
   */
  readonly secrets: readonly string[]
  /** Used by the callee only. A plaintext connection is rejected if the caller supports encryption. */
  readonly isEncrypted?: boolean
  readonly versions: VersionRange
  /** The other members known to this node. */
  readonly members: ReadonlyMap<NodeId, MemberInfo>
  /** Maps the ids of lost clusters that this cluster succeeds to the reason why their members must stop. */
  readonly lostClusters?: ReadonlyMap<string, string> | undefined
  random(bytes: number): Uint8Array
  admit(peer: PeerHello): Admission | Promise<Admission>
}

export type HandshakeOutcome =
  | { readonly kind: 'accepted'; readonly peer: PeerHello; readonly channel: Channel; readonly version: number }
  /** `by` is the side that rejected. `isAuthenticated` is true if the rejection is signed with the secret. */
  | {
      readonly kind: 'refused'
      readonly by: 'us' | 'peer'
      readonly code: string
      readonly detail: string
      readonly isProven: boolean
    }

/** Undefined while the handshake is in progress. */
export type HandshakeProgress = HandshakeOutcome | undefined

export interface Handshake {
  /**
   * Throws a DecodeError for an invalid frame, after which the connection must be closed. Returns a promise while the
   * peer's admission is written to disk; the peer must not send anything until it resolves.
   */
  receive(frame: Frame): HandshakeProgress | Promise<HandshakeProgress>
}

type Send = (frame: OutgoingFrame) => void

/** The caller's side. The constructor sends the hello. On the discovery channel, the callee may be any node. */
export class CallerHandshake implements Handshake {
  readonly #context: HandshakeContext
  readonly #callee: MemberInfo
  readonly #channel: Channel
  readonly #send: Send
  readonly #transcript: Uint8Array[] = []
  #answered: { peer: PeerHello; version: number } | undefined

  constructor(context: HandshakeContext, callee: MemberInfo, channel: Channel, send: Send) {
    this.#context = context
    this.#callee = callee
    this.#channel = channel
    this.#send = send
    const hello = encodeHello({
      ...opening(context),
      caller: context.self,
      channel,
      callee: { id: callee.id, name: callee.name },
    })
    this.#transcript.push(hello)
    send(encodeFrame(FRAME.hello, hello))
  }

  receive(frame: Frame): HandshakeProgress | Promise<HandshakeProgress> {
    if (frame.type === FRAME.refusal) return refusedByPeer(decodeRefusal(frame.header), false)
    return this.#answered === undefined ? this.#onChallenge(frame) : this.#onVerdict(frame, this.#answered)
  }

  #onChallenge(frame: Frame): HandshakeOutcome | undefined {
    const bytes = expect(frame, FRAME.challenge, 'a challenge')
    const version = commonVersion(this.#context.versions, decodeVersions(bytes))
    if (version === undefined) return this.#refuse(versionRefusal(this.#context, decodeVersions(bytes)))
    const challenge = decodeChallenge(bytes)
    const { callee } = challenge
    const refusal = this.#refusalOf(challenge)
    if (refusal !== undefined) return this.#refuse(refusal)
    this.#transcript.push(Buffer.from(bytes))
    const proof = proofOf(this.#context.secrets[0], 'caller', this.#transcript)
    this.#transcript.push(proof)
    this.#answered = { peer: callee, version }
    this.#send(encodeFrame(FRAME.proof, proof))
    return undefined
  }

  #refusalOf({ clusterId, callee, hasSecret }: Challenge): Refusal | undefined {
    if (this.#channel !== 'introduction') {
      if (clusterId !== this.#context.clusterId) return clusterRefusal(this.#context, clusterId)
      if (callee.id !== this.#callee.id || callee.name !== this.#callee.name) return wrongNode(this.#callee, callee)
    }
    return secretRefusal(this.#context, hasSecret)
  }

  #onVerdict(
    frame: Frame,
    answered: { peer: PeerHello; version: number },
  ): HandshakeProgress | Promise<HandshakeProgress> {
    const { mac, answer, refusal } = decodeVerdict(expect(frame, FRAME.verdict, 'a verdict'))
    const expected = proofOf(this.#context.secrets[0], 'callee', [...this.#transcript, answer])
    if (!isEqualProof(mac, expected))
      return this.#refuse({
        code: 'secret',
        detail: `${answered.peer.name} does not know the peer secret of ${this.#context.self.name}: ${ONE_SECRET}`,
      })
    if (refusal !== undefined) return refusedByPeer(refusal, true)
    const admission = this.#channel === 'introduction' ? undefined : this.#context.admit(answered.peer)
    return afterAdmission(admission, (code) => this.#conclude(code, answered))
  }

  #conclude(code: Admission, answered: { peer: PeerHello; version: number }): HandshakeOutcome {
    if (code !== undefined) return this.#refuse(admissionRefusal(code, this.#context.self, answered.peer))
    this.#send(encodeFrame(FRAME.ready, Buffer.alloc(0)))
    return { kind: 'accepted', channel: this.#channel, ...answered }
  }

  #refuse(refusal: Refusal): HandshakeOutcome {
    this.#send(encodeFrame(FRAME.refusal, encodeRefusal(refusal)))
    return { kind: 'refused', by: 'us', ...refusal, isProven: false }
  }
}

type CalleeState =
  | { readonly at: 'hello' }
  | {
      readonly at: 'proof'
      readonly hello: Hello
      readonly version: number
      readonly transcript: readonly Uint8Array[]
    }
  | { readonly at: 'ready'; readonly hello: Hello; readonly version: number }

/** The callee's side. */
export class CalleeHandshake implements Handshake {
  readonly #context: HandshakeContext
  readonly #send: Send
  #state: CalleeState = { at: 'hello' }

  constructor(context: HandshakeContext, send: Send) {
    this.#context = context
    this.#send = send
  }

  receive(frame: Frame): HandshakeProgress | Promise<HandshakeProgress> {
    if (frame.type === FRAME.refusal) return refusedByPeer(decodeRefusal(frame.header), false)
    const state = this.#state
    switch (state.at) {
      case 'hello':
        return this.#onHello(frame)
      case 'proof':
        return this.#onProof(frame, state)
      case 'ready':
        expect(frame, FRAME.ready, 'ready')
        return { kind: 'accepted', peer: state.hello.caller, channel: state.hello.channel, version: state.version }
      default:
        return unreachable(state)
    }
  }

  #onHello(frame: Frame): HandshakeOutcome | undefined {
    const bytes = Buffer.from(expect(frame, FRAME.hello, 'a hello'))
    const version = commonVersion(this.#context.versions, decodeVersions(bytes))
    if (version === undefined) return this.#refuse(versionRefusal(this.#context, decodeVersions(bytes)))
    const hello = decodeHello(bytes)
    const refusal = this.#refusalOf(hello)
    if (refusal !== undefined) return this.#refuse(refusal)
    const challenge = encodeChallenge(this.#faceFor(hello))
    this.#state = { at: 'proof', hello, version, transcript: [bytes, challenge] }
    this.#send(encodeFrame(FRAME.challenge, challenge))
    return undefined
  }

  /**
   * A member of a lost cluster honours only an authenticated rejection, and authenticates only with the member that it
   * dialled. This node therefore responds with that member's identity.
   */
  #faceFor({ clusterId, callee }: Hello): Challenge {
    const { self, lostClusters } = this.#context
    const face = { ...opening(this.#context), callee: self }
    return lostClusters?.has(clusterId) === true ? { ...face, clusterId, callee: { ...self, ...callee } } : face
  }

  #refusalOf(hello: Hello): Refusal | undefined {
    const { clusterId, self, members, lostClusters } = this.#context
    if (!this.#context.isEncrypted && this.#canEncrypt(hello))
      return { code: 'encryption', detail: `${self.name} encrypts its connections, and so can the caller` }
    if (hello.channel === 'introduction' || lostClusters?.has(hello.clusterId) === true)
      return secretRefusal(this.#context, hello.hasSecret)
    if (hello.clusterId !== clusterId) return clusterRefusal(this.#context, hello.clusterId)
    if (hello.callee.id !== self.id || hello.callee.name !== self.name) return wrongNode(hello.callee, self)
    const { caller } = hello
    // Accept an unknown member that joined later, because it may need this node's vote (Raft thesis, §4.1).
    const known = members.get(caller.id)?.name ?? (caller.peer === undefined ? undefined : caller.name)
    if (known !== caller.name)
      return {
        code: 'not-a-member',
        detail: `${caller.name} (${caller.id}) is not among the other members that ${self.name} knows`,
      }
    return secretRefusal(this.#context, hello.hasSecret)
  }

  /** Only release 0.1.0 cannot encrypt, and it never uses the discovery channel. */
  #canEncrypt({ hasSecret, channel, caller }: Hello): boolean {
    if (!hasSecret || this.#context.secrets.length === 0) return false
    return channel === 'introduction' || (caller.clusterVersionMax ?? 1) >= SECURITY_VERSION
  }

  #onProof(frame: Frame, state: CalleeState & { at: 'proof' }): HandshakeProgress | Promise<HandshakeProgress> {
    const proof = Buffer.from(decodeProof(expect(frame, FRAME.proof, 'a proof')))
    const { secrets } = this.#context
    const accepted: readonly (string | undefined)[] = secrets.length === 0 ? [undefined] : secrets
    const at = accepted.findIndex((secret) => isEqualProof(proof, proofOf(secret, 'caller', state.transcript)))
    if (at === -1) return this.#refuse(unknownSecret(this.#context))
    const { caller, channel, clusterId } = state.hello
    const answer = (refusal?: Refusal): HandshakeProgress => this.#answer(refusal, proof, accepted[at], state)
    if (channel === 'introduction') return answer()
    const reason = this.#context.lostClusters?.get(clusterId)
    if (reason !== undefined) return answer(lostRefusal(caller, reason))
    return afterAdmission(this.#context.admit(caller), (code) =>
      answer(code === undefined ? undefined : admissionRefusal(code, this.#context.self, caller)),
    )
  }

  #answer(
    refusal: Refusal | undefined,
    proof: Buffer,
    secret: string | undefined,
    state: CalleeState & { at: 'proof' },
  ): HandshakeProgress {
    const answer = encodeAnswer(refusal)
    const mac = proofOf(secret, 'callee', [...state.transcript, proof, answer])
    this.#send(encodeFrame(FRAME.verdict, Buffer.concat([mac, answer])))
    if (refusal !== undefined) return { kind: 'refused', by: 'us', ...refusal, isProven: true }
    this.#state = { at: 'ready', hello: state.hello, version: state.version }
    return undefined
  }

  #refuse(refusal: Refusal): HandshakeOutcome {
    this.#send(encodeFrame(FRAME.refusal, encodeRefusal(refusal)))
    return { kind: 'refused', by: 'us', ...refusal, isProven: false }
  }
}

// ----------------------------------------------------------------------------------------------------------- helpers

/** Calls `proceed` synchronously, or once a pending admission resolves. */
function afterAdmission(
  admission: Admission | Promise<Admission>,
  proceed: (code: Admission) => HandshakeProgress,
): HandshakeProgress | Promise<HandshakeProgress> {
  return admission instanceof Promise ? admission.then(proceed) : proceed(admission)
}

const opening = (context: HandshakeContext): Pick<Hello, 'versions' | 'clusterId' | 'hasSecret' | 'nonce'> => ({
  versions: context.versions,
  clusterId: context.clusterId,
  hasSecret: context.secrets.length > 0,
  nonce: context.random(NONCE_BYTES),
})

/** Returns the highest version that both ranges include. */
export function commonVersion(a: VersionRange, b: VersionRange): number | undefined {
  const version = Math.min(a.max, b.max)
  return version >= Math.max(a.min, b.min) ? version : undefined
}

function expect(frame: Frame, type: FrameType, what: string): Uint8Array {
  if (frame.type !== type)
    throw new DecodeError(`${what} was expected in the handshake, not a frame of type 0x${frame.type.toString(16)}`)
  if (frame.body.length > 0) throw new DecodeError(`${what} has a body`)
  return frame.header
}

const refusedByPeer = (refusal: Refusal, isProven: boolean): HandshakeOutcome => ({
  kind: 'refused',
  by: 'peer',
  ...refusal,
  isProven,
})

export const ONE_SECRET = 'all members need the same one (--peer-secret-file or QUORATE_PEER_SECRET)'

/** The rejection for a caller that uses a different secret, or a secret while this node has none. */
export const unknownSecret = (context: HandshakeContext): Refusal =>
  secretRefusal(context, true) ?? {
    code: 'secret',
    detail: `the caller does not know the peer secret of ${context.self.name}: ${ONE_SECRET}`,
  }

const rangeText = (range: VersionRange): string =>
  range.min === range.max ? `version ${range.min}` : `versions ${range.min} to ${range.max}`

const versionRefusal = (context: HandshakeContext, theirs: VersionRange): Refusal => ({
  code: 'protocol-version',
  detail: `${context.self.name} supports ${rangeText(context.versions)} of the peer protocol, the other node ${rangeText(theirs)}: upgrade the older one`,
})

const clusterRefusal = (context: HandshakeContext, theirs: string): Refusal => ({
  code: 'cluster-id',
  detail:
    `${context.self.name} belongs to cluster ${context.clusterId}, the other node to ${theirs}: ` +
    'all members need the same --initial-cluster and --cluster-token',
})

const wrongNode = (wanted: { id: NodeId; name: string }, found: PeerHello): Refusal => ({
  code: 'wrong-node',
  detail:
    found.name === wanted.name
      ? `${found.name} has begun anew as another member (${found.id}): the earlier one (${wanted.id}) is not at this address`
      : `this address leads to ${found.name} (${found.id}), not to ${wanted.name} (${wanted.id})`,
})

function secretRefusal(context: HandshakeContext, otherHasSecret: boolean): Refusal | undefined {
  const hasSecret = context.secrets.length > 0
  if (hasSecret === otherHasSecret) return undefined
  const detail = hasSecret
    ? `${context.self.name} has a peer secret, the other node has none: ${ONE_SECRET}`
    : `${context.self.name} has no peer secret, the other node has one: ${ONE_SECRET}`
  return { code: 'secret', detail }
}

/** Release 0.2.0 does not know `declared-lost`, but `removed` also stops it permanently. */
const lostRefusal = ({ clusterVersionMax = 1 }: PeerHello, detail: string): Refusal => ({
  code: clusterVersionMax < DECLARED_LOST_SINCE ? 'removed' : 'declared-lost',
  detail,
})

function admissionRefusal(code: PeerRefusal, self: PeerHello, peer: PeerHello): Refusal {
  const reasons: Partial<Record<PeerRefusal, string>> = {
    incarnation: `${self.name} knows another incarnation of ${peer.name} than ${peer.incarnation}: that member has lost its data`,
    'set-back':
      `${self.name} has already seen start ${peer.start?.number ?? 0} of ${peer.name}, or a later one, by another process: ` +
      'this one runs on an older copy of its data directory',
    removed: `${peer.name} (${peer.id}) was removed from the cluster`,
    'cluster-version':
      `${peer.name} runs release ${peer.version}, which does not know the cluster version that ${self.name} works with: ` +
      `upgrade ${peer.name}`,
  }
  return { code, detail: reasons[code] ?? `${self.name} does not admit ${peer.name} (${peer.id}): ${code}` }
}
