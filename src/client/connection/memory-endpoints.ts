// Connects clients to in-process `quorate/testing` clusters. Their host names end in `.quorate.test`, which DNS never
// resolves.
import type { Prng } from '../../lib/prng.ts'
import { argumentError } from '../errors/client-error.ts'
import type { ClientClock, Transport } from './transport.ts'

const DOMAIN = /\.?([^.]+\.quorate\.test)$/i

/** Replaces the network, the system clock and the random numbers for a client of a test cluster. */
export interface MemoryPorts {
  readonly transport: Transport
  readonly clock: ClientClock
  readonly prng?: Prng
  readonly processName?: string
}

/** Creates the ports for a new client. */
export type OpenMemoryPorts = (client: object) => MemoryPorts

/**
 * Test clusters by domain (the host name without the node label). The registry is shared by all copies of this module
 * in the process.
 */
const shared = globalThis as { [KEY]?: Map<string, OpenMemoryPorts> }
const KEY = Symbol.for('quorate.memory')

export const memoryClusters = (): Map<string, OpenMemoryPorts> => (shared[KEY] ??= new Map())

/** Returns undefined for real endpoints. Throws a ClientError if the test cluster is not running. */
export function memoryPorts(urls: readonly string[], client: object): MemoryPorts | undefined {
  const names = new Set(urls.map((url) => DOMAIN.exec(new URL(url).hostname)?.[1]))
  const [name] = names
  if (names.size === 1 && name === undefined) return undefined
  if (names.size > 1 || name === undefined)
    throw argumentError(
      'BAD_PARAMETER',
      'the endpoints belong to different clusters; a test cluster cannot be mixed with other endpoints',
    )
  const open = memoryClusters().get(name)
  if (open !== undefined) return open(client)
  throw argumentError('BAD_PARAMETER', `the test cluster ${name} is closed or belongs to another process`)
}
