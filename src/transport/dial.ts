// One attempt to reach a peer: TCP connection, encryption and handshake. An attempt reports exactly one outcome:
// accepted, rejected or failed. It may open several connections to find options that the peer accepts.
import { connect, type Socket } from 'node:net'
import type { MemberInfo, PeerHello } from '../node/ports.ts'
import { PeerConnection, type FrameHandler, type RejectedHandshake } from './connection.ts'
import { encryptOutbound } from './encryption.ts'
import { track, type TransportEnvironment } from './environment.ts'
import { isFatalRejection, isPeerRejection, type Channel } from './handshake-codec.ts'
import { CallerHandshake, SAME_SECRET_ADVICE } from './handshake.ts'
import { initialDialOptions, optionsAfterRejection, plaintextFallback, type DialOptions } from './dial-options.ts'

/** An established outgoing connection. */
export interface LiveLink {
  readonly connection: PeerConnection
  readonly peer: PeerHello
  /** The negotiated protocol version. */
  readonly version: number
}

export interface DialEvents {
  onAccepted(live: LiveLink): FrameHandler
  onRejected(rejected: RejectedHandshake): void
  /** `isGone` is true if the peer's process has probably exited. */
  onFailed(reason: string, isGone: boolean): void
}

/** Closes the attempt or the resulting connection. */
export interface DialAttempt {
  close(reason: string): void
}

export function dial(
  environment: TransportEnvironment,
  member: MemberInfo,
  channel: Channel,
  events: DialEvents,
): DialAttempt {
  const { counters, encryptedAddresses: encrypting } = environment
  let isClosed = false
  let attempt: DialAttempt
  const fail = (reason: string, isGone: boolean): void => {
    counters.add('connections_failed')
    events.onFailed(reason, isGone)
  }
  /** Returns false if there are no options left to try. */
  const tryNext = (next: DialOptions | undefined): boolean => {
    if (next === undefined || isClosed) return false
    open(next)
    return true
  }
  const open = (dialOptions: DialOptions): void => {
    attempt = openConnection(
      { environment, member, channel, dialOptions },
      {
        onAccepted: (live) => {
          counters.add('connections_opened')
          if (dialOptions.encryption === 'none') encrypting.delete(member.peer)
          else encrypting.add(member.peer)
          return events.onAccepted(live)
        },
        onRejected: (rejected) => {
          if (tryNext(optionsAfterRejection(dialOptions, rejected.code))) return
          reportRejection(environment, member, rejected)
          events.onRejected(rejected)
        },
        onFailed: fail,
        onNotEncrypted: (reason) => {
          if (tryNext(plaintextFallback(dialOptions))) return
          fail(`no encrypted connection (${reason}); release 0.1.0 cannot encrypt`, false)
        },
      },
    )
  }
  open(initialDialOptions(environment, member.peer, channel))
  return {
    close: (reason) => {
      isClosed = true
      attempt.close(reason)
    },
  }
}

interface Destination {
  readonly environment: TransportEnvironment
  readonly member: MemberInfo
  readonly channel: Channel
  readonly dialOptions: DialOptions
}

interface OpeningEvents extends DialEvents {
  /** Called instead of `onFailed` if the peer accepted the TCP connection but TLS failed. */
  onNotEncrypted(reason: string): void
}

/** Opens one connection with the given options. */
function openConnection(destination: Destination, events: OpeningEvents): DialAttempt {
  const { environment, member, dialOptions } = destination
  const { limits, clock } = environment
  const socket = connect({ ...parseAddress(member.peer), noDelay: true })
  let connection: PeerConnection | undefined
  let isConnected = false
  let isFinished = false
  const end = (report: () => void): void => {
    if (isFinished || connection !== undefined) return
    isFinished = true
    timer.cancel()
    socket.destroy()
    report()
  }
  const fail = (reason: string, isGone = false): void => end(() => events.onFailed(reason, isGone))
  const up = (stream: Socket): void => {
    if (isFinished) return
    timer.cancel()
    connection = startHandshake(destination, stream, () => connection!, events)
    track(environment, connection)
  }
  const startedAt = clock.now()
  let timer = clock.after(limits.connectMsMax, () => fail(`no connection within ${limits.connectMsMax} ms`))
  // ECONNREFUSED comes from the peer's host, so it indicates that the process has exited, even if it arrives after
  // `goneMsMax`. An error after the connection was accepted does not, because the process was running.
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (!isConnected) fail(error.message, error.code === 'ECONNREFUSED' || clock.now() - startedAt <= limits.goneMsMax)
  })
  socket.once('connect', () => {
    if (isFinished) return
    isConnected = true
    if (dialOptions.encryption === 'none') return up(socket)
    timer.cancel()
    timer = clock.after(limits.handshakeMsMax, () => fail(`no encryption within ${limits.handshakeMsMax} ms`))
    encryptOutbound(socket, dialOptions.secrets[0]!, {
      onSecure: up,
      onFailed: ({ reason, isOtherSecret }) =>
        end(() => (isOtherSecret ? events.onRejected(OTHER_SECRET) : events.onNotEncrypted(reason))),
    })
  })
  return {
    close: (reason) => (connection === undefined ? fail(reason) : connection.close(reason)),
  }
}

const OTHER_SECRET: RejectedHandshake = {
  kind: 'refused',
  by: 'peer',
  code: 'secret',
  detail: `it does not know the peer secret of this node: ${SAME_SECRET_ADVICE}`,
  isAuthenticated: false,
}

function startHandshake(
  { environment, member, channel, dialOptions }: Destination,
  socket: Socket,
  self: () => PeerConnection,
  events: OpeningEvents,
): PeerConnection {
  const { limits, clock, counters, pings, log } = environment
  const handshake = { ...environment.handshake, secrets: dialOptions.secrets }
  return new PeerConnection(socket, {
    limits,
    clock,
    counters,
    pings,
    makeHandshake: (send) => new CallerHandshake(handshake, member, channel, send),
    onAccepted: ({ peer, version }) => events.onAccepted({ connection: self(), peer, version }),
    onRejected: (rejected) => events.onRejected(rejected),
    // The TCP connection was accepted, so the process is running.
    onFailed: (reason) => events.onFailed(reason, false),
    onCorrupt: (reason) =>
      log.warn(
        `corrupt/${member.name}/${channel}`,
        { peer: member.name, channel, reason },
        `closed the connection to ${member.name} at ${member.peer}: it sent invalid data (${reason})`,
      ),
  })
}

function reportRejection(environment: TransportEnvironment, member: MemberInfo, rejected: RejectedHandshake): void {
  const { counters, handlers, log } = environment
  const { code, detail, isAuthenticated } = rejected
  const fields = { peer: member.name, refusal: code }
  if (rejected.by === 'us') {
    counters.add('handshakes_refused_by_us')
    log.warn(`refused/${member.name}/by us`, fields, `rejected the connection to ${member.name}: ${detail}`)
    return
  }
  counters.add('handshakes_refused_by_peer')
  const cause = `refused/${member.name}/${isPeerRejection(code) ? code : 'unknown code'}`
  const wasLogged = log.warn(cause, fields, `${member.name} at ${member.peer} rejected this node: ${detail}`)
  if (!isPeerRejection(code)) return
  // A fatal rejection stops this node, so it is honoured only if the peer has proved that it knows the secret.
  if (isFatalRejection(code) ? isAuthenticated : wasLogged) handlers.onRejected(member.id, code, detail)
}

/** Parses `host:port`. An IPv6 address must be in brackets. */
export function parseAddress(address: string): { host: string; port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3])
  if (host === undefined || !(port >= 1 && port <= 65_535))
    throw new RangeError(`"${address}" is not a peer address: use host:port, such as 127.0.0.1:7701`)
  return { host, port }
}
