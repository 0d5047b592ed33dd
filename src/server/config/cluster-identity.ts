// Derives the cluster id and the ids of the initial members from settings that all of them share. Nodes with a
// different member list or token get a different cluster id and reject each other in the handshake.
import { createHash } from 'node:crypto'
import type { InitialMember } from './addresses.ts'

/** Names the derivation. It must never change, or existing clusters would get different ids. */
const DERIVATION = 'quorate-identity-1'

/**
 * Returns 16 hex digits: the first 8 bytes of a SHA-256. The hashed text has one line each for the derivation's name,
 * the word `cluster`, the token (as a JSON string), and each member as `name=host:port`, in sorted order.
 */
export function clusterId(token: string, members: readonly InitialMember[]): string {
  const lines = members.map(({ name, peer }) => `${name}=${peer}`)
  return digest(['cluster', JSON.stringify(token), ...lines.sort(byCodeUnits)])
}

/** Returns 16 hex digits. Names are unique within a cluster, so ids are too, barring a 64-bit collision. */
export const memberId = (cluster: string, name: string): string => digest(['member', cluster, name])

/** Returns a fingerprint of the cluster token, as 16 hex digits. */
export const tokenMark = (token: string): string => digest(['token', JSON.stringify(token)])

function digest(lines: readonly string[]): string {
  const text = [DERIVATION, ...lines].join('\n')
  return createHash('sha256').update(text, 'utf8').digest('hex').slice(0, 16)
}

const byCodeUnits = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)
