// One attempt to reach a peer: TCP connection, encryption and handshake. An attempt reports exactly one outcome:
// accepted, rejected or failed. It may open several connections to find options that the peer accepts.
import type { Socket } from 'node:net'
import type { MemberInfo, PeerHello, Timer } from '../node/ports.ts'
import { PeerConnection, type FrameHandler, type RejectedHandshake } from './connection.ts'
import { encryptOutbound, watchTlsHandshake } from './encryption.ts'
import { track, type TransportEnvironment } from './environment.ts'
import { isFatalRejection, isPeerRejection, type Channel } from './handshake-codec.ts'
import { CallerHandshake, SAME_SECRET_ADVICE } from './handshake.ts'
import { initialDialOptions, optionsAfterRejection, plaintextFallback, type DialOptions } from './dial-options.ts'
import { TcpConnect } from './tcp-connect.ts'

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
  /** Called periodically while there is no TCP connection yet. The attempt continues. */
  onSlow?(reason: string): void
  /** Called whenever the peer responds to a step of the attempt. */
  onProgress?(): void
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
        onSlow: (reason) => events.onSlow?.(reason),
        onProgress: () => events.onProgress?.(),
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
  let socket: Socket | undefined
  let timer: Timer | undefined
  let connection: PeerConnection | undefined
  let isFinished = false
  const end = (report: () => void): void => {
    if (isFinished || connection !== undefined) return
    isFinished = true
    tcp.cancel()
    timer?.cancel()
    socket?.destroy()
    report()
  }
  const fail = (reason: string, isGone = false): void => end(() => events.onFailed(reason, isGone))
  const up = (stream: Socket): void => {
    if (isFinished) return
    timer?.cancel()
    events.onProgress?.()
    connection = startHandshake(destination, stream, () => connection!, events)
    track(environment, connection)
  }
  const tcp = new TcpConnect(environment, member.peer, {
    onFailed: fail,
    onSlow: (reason) => events.onSlow?.(reason),
    onConnected: (connected) => {
      socket = connected
      if (dialOptions.encryption === 'none') return up(socket)
      events.onProgress?.()
      timer = watchTlsHandshake(socket, clock, limits.handshakeMsMax, () =>
        fail(`no encryption within ${limits.handshakeMsMax} ms`),
      )
      encryptOutbound(socket, dialOptions.secrets[0]!, {
        onSecure: up,
        onFailed: ({ reason, isOtherSecret }) =>
          end(() => (isOtherSecret ? events.onRejected(OTHER_SECRET) : events.onNotEncrypted(reason))),
      })
    },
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
    onHandshakeFrame: () => events.onProgress?.(),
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
