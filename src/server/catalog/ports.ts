// Derives a store's addresses from those of a machine, and checks whether they are free.
import { createServer } from 'node:net'
import { formatAddress, isWildcard, parseAddress, type Address } from '../config/addresses.ts'
import { listenOptions } from '../../lib/dual-stack.ts'
import { isLoopback } from '../../lib/loopback.ts'

const PORT_MAX = 65_535

export const shift = ({ host, port }: Address, offset: number): Address => ({ host, port: port + offset })

const parsePeer = (peer: string): Address => parseAddress(peer, { allowsPortZero: false })

export const shiftPeer = (peer: string, offset: number): string => formatAddress(shift(parsePeer(peer), offset))

export function shiftUrl(base: string, offset: number): string {
  const { protocol, hostname, port } = new URL(base)
  return `${protocol}//${hostname}:${Number(port || (protocol === 'https:' ? 443 : 80)) + offset}`
}

/** The address at which other machines reach the client port of a machine with this peer address. */
export const clientAddress = (listen: Address, peer: string): Address =>
  isWildcard(listen.host) ? { host: parsePeer(peer).host, port: listen.port } : listen

/**
 * Whether a relay that listens on `own` may forward to a machine. A port on a loopback interface is meant for local
 * clients only, and is not reachable at all if that machine is a different computer.
 */
export const mayRelayTo = (own: Address, listen: Address, peer: string): boolean =>
  !isLoopback(listen.host) || (isLoopback(own.host) && isLoopback(parsePeer(peer).host))

/** Returns the reason why this process cannot listen on the address, or undefined if it can. */
export function portProblem({ host, port }: Address): Promise<string | undefined> {
  if (port > PORT_MAX) return Promise.resolve(`port ${port} exceeds the maximum of ${PORT_MAX}`)
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', (error: NodeJS.ErrnoException) =>
      resolve(error.code === 'EADDRINUSE' ? `port ${port} is in use` : `port ${port} is unusable (${error.message})`),
    )
    server.listen(listenOptions(host, port), () => server.close(() => resolve(undefined)))
  })
}
