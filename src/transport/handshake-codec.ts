// Encodes and decodes handshake messages. They do not use msgpack, because the sender is not authenticated yet. Every
// future version must be able to read this layout in order to reject a peer with a reason, so new fields go at the end.
import { createHmac, timingSafeEqual } from 'node:crypto'
import { ByteReader, ByteWriter, DecodeError, varintLength } from '../lib/bytes.ts'
import { INCARNATION, isHexId, MEMBER_NAME } from '../lib/identifiers.ts'
import type { PeerHello, PeerRejection, ProcessStart } from '../node/ports.ts'
import type { NodeId } from '../raft/types.ts'

/**
 * The purpose of a connection. Separate connections keep large transfers from delaying heartbeats. A channel's position
 * is its number on the wire. `introduction` is the discovery channel, on which the caller knows only the address, not
 * the callee or its cluster.
 */
export const CHANNELS = ['raft', 'forward', 'snapshot', 'introduction'] as const
export type Channel = (typeof CHANNELS)[number]

/** An inclusive range of supported protocol versions. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export const NONCE_BYTES = 32
const MAC_BYTES = 32
const START_TOKEN_BYTES = 8
const BOOT_MAX = 2 ** 48 - 1

/** The first message, from caller to callee. */
export interface Hello {
  readonly versions: VersionRange
  readonly clusterId: string
  readonly hasSecret: boolean
  readonly nonce: Uint8Array
  readonly caller: PeerHello
  readonly channel: Channel
  readonly callee: { readonly id: NodeId; readonly name: string }
}

/** The callee's response to a hello. It asks the caller to prove that it knows the secret. */
export interface Challenge {
  readonly versions: VersionRange
  readonly clusterId: string
  readonly hasSecret: boolean
  readonly nonce: Uint8Array
  readonly callee: PeerHello
}

export interface HandshakeRejection {
  readonly code: string
  readonly detail: string
}

const REJECTION_CODES: readonly string[] = [
  'cluster-id',
  'not-a-member',
  'secret',
  'protocol-version',
  'incarnation',
  'set-back',
  'cluster-version',
  'removed',
  'wrong-node',
  'declared-lost',
] satisfies PeerRejection[]

/**
 * A node that receives one of these rejections must stop. They are honoured only if the peer has proved that it knows
 * the secret.
 */
const FATAL_REJECTIONS: ReadonlySet<PeerRejection> = new Set(['incarnation', 'set-back', 'removed', 'declared-lost'])

export const isFatalRejection = (code: PeerRejection): boolean => FATAL_REJECTIONS.has(code)

export const isPeerRejection = (code: string): code is PeerRejection => REJECTION_CODES.includes(code)

const DETAIL_LENGTH_MAX = 1_024
const CODE_LENGTH_MAX = 64

const URL_TEXT = /^[\x21-\x7e]{0,2048}$/
const VERSION_TEXT = /^[\x21-\x7e]{1,64}$/
const PEER_ADDRESS = /^(?:\[[0-9a-f:.]+\]|[\w.-]{1,253}):\d{1,5}$/i

export function encodeHello(hello: Hello): Buffer {
  const writer = writePreamble(hello)
  writeIdentity(writer, hello.caller)
  writer.uint8(CHANNELS.indexOf(hello.channel))
  writeText(writer, hello.callee.id)
  writeText(writer, hello.callee.name)
  writeTail(writer, hello.caller)
  return writer.finish()
}

export function decodeHello(bytes: Uint8Array): Hello {
  const reader = new ByteReader(bytes)
  const opening = readPreamble(reader)
  const caller = readIdentity(reader)
  const channel = CHANNELS[reader.uint8()]
  if (channel === undefined) throw new DecodeError('hello: the channel is unknown')
  const callee = { id: readNodeId(reader), name: readText(reader, MEMBER_NAME, 'name') }
  return { ...opening, caller: { ...caller, ...readTail(reader) }, channel, callee }
}

/** Reads the version range from a hello or challenge of any protocol version. */
export function decodeVersions(bytes: Uint8Array): VersionRange {
  return readVersions(new ByteReader(bytes))
}

export function encodeChallenge(challenge: Challenge): Buffer {
  const writer = writePreamble(challenge)
  writeIdentity(writer, challenge.callee)
  writeTail(writer, challenge.callee)
  return writer.finish()
}

export function decodeChallenge(bytes: Uint8Array): Challenge {
  const reader = new ByteReader(bytes)
  const opening = readPreamble(reader)
  const callee = readIdentity(reader)
  return { ...opening, callee: { ...callee, ...readTail(reader) } }
}

/** The caller's proof is a MAC. */
export function decodeProof(bytes: Uint8Array): Buffer {
  return new ByteReader(bytes).bytes(MAC_BYTES)
}

/** Encodes the part of a verdict that follows its MAC and is covered by it. Pass undefined to accept the caller. */
export function encodeDecision(rejection: HandshakeRejection | undefined): Buffer {
  return rejection === undefined ? Buffer.of(1) : Buffer.concat([Buffer.of(0), encodeRejection(rejection)])
}

export function decodeVerdict(bytes: Uint8Array): {
  mac: Buffer
  decision: Buffer
  rejection: HandshakeRejection | undefined
} {
  const reader = new ByteReader(bytes)
  const mac = reader.bytes(MAC_BYTES)
  const decision = reader.bytes(reader.remaining)
  const decisionReader = new ByteReader(decision)
  const isAccepted = decisionReader.uint8()
  if (isAccepted > 1) throw new DecodeError(`verdict: the decision must be 0 or 1, not ${isAccepted}`)
  const rejection = isAccepted === 1 ? undefined : decodeRejection(decision.subarray(decisionReader.offset))
  return { mac, decision, rejection }
}

export function encodeRejection(rejection: HandshakeRejection): Buffer {
  const writer = new ByteWriter()
  writeText(writer, rejection.code)
  writeText(writer, printable(rejection.detail))
  return writer.finish()
}

export function decodeRejection(bytes: Uint8Array): HandshakeRejection {
  const reader = new ByteReader(bytes)
  const code = reader.latin1(length(reader, CODE_LENGTH_MAX, 'code'))
  return { code: printable(code), detail: printable(reader.latin1(length(reader, DETAIL_LENGTH_MAX, 'detail'))) }
}

export type Side = 'caller' | 'callee'

/**
 * Computes an HMAC over the handshake messages so far, which contain fresh nonces from both sides. It also covers
 * `side`, which prevents reflection attacks. Without a secret the key is empty, and the HMAC detects only accidental
 * errors.
 */
export function proofOf(secret: string | undefined, side: Side, transcript: readonly Uint8Array[]): Buffer {
  const hmac = createHmac('sha256', secret ?? '').update(`quorate peer protocol, ${side}\0`)
  for (const message of transcript) {
    const size = Buffer.alloc(4)
    size.writeUInt32LE(message.length)
    hmac.update(size).update(message)
  }
  return hmac.digest()
}

export const isEqualProof = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && timingSafeEqual(a, b)

/** Throws a RangeError if a peer could not decode this identity. Called before the transport starts. */
export function checkIdentity(identity: PeerHello): void {
  const writer = new ByteWriter()
  writeIdentity(writer, identity)
  const read = readIdentity(new ByteReader(writer.finish()))
  for (const field of ['id', 'name', 'boot', 'incarnation', 'url', 'version'] as const)
    if (read[field] !== identity[field])
      throw new RangeError(`the ${field} "${identity[field]}" cannot be sent to peers`)
}

// ----------------------------------------------------------------------------------------------------------- helpers

type Preamble = Pick<Hello, 'versions' | 'clusterId' | 'hasSecret' | 'nonce'>

function writePreamble(opening: Preamble): ByteWriter {
  const writer = new ByteWriter().varint(opening.versions.min).varint(opening.versions.max)
  writeText(writer, opening.clusterId)
  return writer.uint8(opening.hasSecret ? 1 : 0).bytes(opening.nonce)
}

function readVersions(reader: ByteReader): VersionRange {
  const versions = { min: reader.varint(), max: reader.varint() }
  if (versions.min > versions.max)
    throw new DecodeError(`the versions ${versions.min} to ${versions.max} are not a valid range`)
  return versions
}

function readPreamble(reader: ByteReader): Preamble {
  const versions = readVersions(reader)
  const clusterId = readNodeId(reader)
  const hasSecret = reader.uint8()
  if (hasSecret > 1) throw new DecodeError(`the flag for a secret must be 0 or 1, not ${hasSecret}`)
  return { versions, clusterId, hasSecret: hasSecret === 1, nonce: reader.bytes(NONCE_BYTES) }
}

function writeIdentity(writer: ByteWriter, identity: PeerHello): void {
  writeText(writer, identity.id)
  writeText(writer, identity.name)
  writer.varint(identity.boot)
  writeText(writer, identity.incarnation)
  writeText(writer, identity.url)
  writeText(writer, identity.version)
}

function readIdentity(reader: ByteReader): PeerHello {
  const id = readNodeId(reader)
  const name = readText(reader, MEMBER_NAME, 'name')
  const boot = reader.varint()
  if (boot > BOOT_MAX) throw new DecodeError('a boot is above 2^48 - 1')
  return {
    id,
    name,
    boot,
    incarnation: readText(reader, INCARNATION, 'incarnation'),
    url: readText(reader, URL_TEXT, 'URL'),
    version: readText(reader, VERSION_TEXT, 'version'),
  }
}

/**
 * Tags of the optional fields that follow the start number and token. Each field is encoded as its tag, its length in
 * bytes and its value. Unknown tags are skipped.
 */
const TAG = { clusterVersionMax: 1, foundedVersion: 2, peer: 3 } as const

/** Writes the fields added after release 0.1.0, which ignores them. */
function writeTail(writer: ByteWriter, identity: PeerHello): void {
  writeStart(writer, identity.start)
  for (const name of ['clusterVersionMax', 'foundedVersion'] as const) {
    const value = identity[name]
    if (value !== undefined) writer.varint(TAG[name]).varint(varintLength(value)).varint(value)
  }
  if (identity.peer !== undefined) writeText(writer.varint(TAG.peer), identity.peer)
}

function readTail(reader: ByteReader): Pick<PeerHello, 'start' | 'clusterVersionMax' | 'foundedVersion' | 'peer'> {
  const start = readStart(reader)
  const found = new Map<number, number>()
  let peer: string | undefined
  while (reader.remaining > 0) {
    const tag = reader.varint()
    const bytes = reader.bytes(reader.varint())
    if (tag === TAG.peer) peer = peerAddress(bytes.toString('latin1'))
    if (tag === TAG.clusterVersionMax || tag === TAG.foundedVersion) found.set(tag, new ByteReader(bytes).varint())
  }
  return {
    start,
    clusterVersionMax: found.get(TAG.clusterVersionMax),
    foundedVersion: found.get(TAG.foundedVersion),
    peer,
  }
}

function peerAddress(text: string): string {
  if (!PEER_ADDRESS.test(text)) throw new DecodeError('the peer address has an invalid format')
  return text
}

/** Writes the start number and token. The number 0 means that the node sends no start information. */
function writeStart(writer: ByteWriter, start: ProcessStart | undefined): void {
  writer.varint(start?.number ?? 0)
  if (start !== undefined) writer.bytes(Buffer.from(start.token, 'hex'))
}

function readStart(reader: ByteReader): ProcessStart | undefined {
  const number = reader.remaining === 0 ? 0 : reader.varint()
  return number === 0 ? undefined : { number, token: Buffer.from(reader.bytes(START_TOKEN_BYTES)).toString('hex') }
}

/** Reads a node id or a cluster id, which have the same format. */
function readNodeId(reader: ByteReader): NodeId {
  const id = reader.latin1(length(reader, 16, 'id'))
  if (!isHexId(id)) throw new DecodeError('an id must be 16 hex digits')
  return id
}

function writeText(writer: ByteWriter, text: string): void {
  writer.varint(text.length).latin1(text)
}

function readText(reader: ByteReader, pattern: RegExp, what: string): string {
  const text = reader.latin1(length(reader, DETAIL_LENGTH_MAX * 2, what))
  if (!pattern.test(text)) throw new DecodeError(`the ${what} has an invalid format`)
  return text
}

function length(reader: ByteReader, max: number, what: string): number {
  const value = reader.varint()
  if (value > max) throw new DecodeError(`a ${what} of ${value} bytes is too long`)
  return value
}

/** Sanitises text for logging: truncates it and replaces everything but printable ASCII. */
const printable = (text: string): string => text.slice(0, DETAIL_LENGTH_MAX).replace(/[^\x20-\x7e]/g, '?')
