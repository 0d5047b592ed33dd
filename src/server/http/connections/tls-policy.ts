// What `--tls require` means, both for a node and for the relay of a store's port.
import { QuorateError } from '../../../api/errors.ts'

/** The first byte of a TLS handshake record. No HTTP method starts with it. */
export const TLS_HANDSHAKE = 0x16

/** These paths are always served, because orchestrators and load balancers often probe them without TLS. */
export const PROBES: ReadonlySet<string> = new Set(['/livez', '/readyz', '/health'])

/** NOT_READY makes a client retry on another node, so it keeps working until all nodes require HTTPS. */
export const httpsRequired = (): QuorateError =>
  new QuorateError('NOT_READY', 'This node serves only HTTPS: use https:// instead of http:// in its URL.', {
    details: { needs: 'https' },
  })
