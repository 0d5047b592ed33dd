// Simulates a member of the older release, which supports only cluster version 1. Its handshake has no versions, and it
// stops when its directory, a snapshot or the log requires a later version.
import { decodeClientCommands } from '../../../src/api/codec/command-codec.ts'
import type { ControlKind, PeerHello } from '../../../src/node/ports.ts'
import { hasAppend } from '../../kv/model-state.ts'

export class TooNewError extends Error {
  readonly code = 'TOO_NEW'
}

export const olderHello = ({ id, name, boot, incarnation, url }: PeerHello): PeerHello => ({
  id,
  name,
  boot,
  incarnation,
  url,
  version: '0.1.0',
})

export const isOlder = ({ clusterVersionMax }: PeerHello): boolean => clusterVersionMax === undefined

/** Throws where the older release would. */
export function checkKnown(isOldRelease: boolean, clusterVersion: number, what: string): void {
  if (isOldRelease && clusterVersion > 1)
    throw new TooNewError(`the older release cannot read ${what} of cluster version ${clusterVersion}`)
}

const KNOWN_REQUESTS: ReadonlySet<ControlKind> = new Set(['register', 'cluster', 'transfer'])

export const knowsRequest = (peer: PeerHello, kind: ControlKind): boolean => !isOlder(peer) || KNOWN_REQUESTS.has(kind)

/** It would refuse the whole group as unreadable, and so all writes in it. */
export const knowsCommands = (peer: PeerHello, commands: Uint8Array): boolean =>
  !isOlder(peer) || !decodeClientCommands(commands).some(hasAppend)
