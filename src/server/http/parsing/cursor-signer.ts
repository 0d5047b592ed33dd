// Signs the cursors that contain a revision. An application may pass them to outside callers, who could otherwise lower
// the revision and read deleted keys.
//
// A signed cursor is `s`, the signature, and the unsigned cursor, which never starts with `s`. The key is the store's
// ID, which all members already have. It protects only against callers who cannot reach a node, because every response
// shows it.
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { KeyRange } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { SINCE } from '../../../api/replay-rules.ts'
import { parseStoreIdentity } from '../../../api/store-identity.ts'
import type { NodeFacade } from '../../../node/facade.ts'

const SIGNATURE_LENGTH = 22
const SIGNED = new RegExp(`^s([\\w-]{${SIGNATURE_LENGTH}})(.+)$`)

/** Verifies the cursor of one request, and signs that of its response. */
export class CursorSigner {
  readonly #node: Pick<NodeFacade, 'nodeInfo'>
  readonly #scope: readonly unknown[]
  /** A signed cursor proves that the cluster version has been raised, even if this member has yet to apply that. */
  #hasSeenSignature = false

  /** A cursor is valid only for the same kind of listing and the same range. */
  constructor(node: Pick<NodeFacade, 'nodeInfo'>, listing: 'keys' | 'history' | 'diff', { from, to }: KeyRange) {
    this.#node = node
    this.#scope = [listing, from, to]
  }

  /** `decode` parses the unsigned cursor, and throws if it is malformed. */
  verify<T>(text: string, decode: (unsigned: string) => T): T {
    const [, signature, unsigned = text] = SIGNED.exec(text) ?? []
    const cursor = decode(unsigned)
    this.#hasSeenSignature = signature !== undefined
    if (!this.#isSigning()) return cursor
    if (signature !== undefined && timingSafeEqual(Buffer.from(signature), Buffer.from(this.#signatureOf(unsigned))))
      return cursor
    // An altered cursor cannot be told from one of the store's predecessor, whose listing must start again.
    throw new QuorateError(
      'COMPACTED',
      'The cursor was altered, belongs to another listing, or predates a restore or an upgrade; start again at the first page.',
      { details: { compactRevision: 0 } },
    )
  }

  sign(unsigned: string): string {
    return this.#isSigning() ? `s${this.#signatureOf(unsigned)}${unsigned}` : unsigned
  }

  #isSigning(): boolean {
    return this.#hasSeenSignature || this.#node.nodeInfo().clusterVersion >= SINCE.signedCursors
  }

  #signatureOf(unsigned: string): string {
    const { id } = parseStoreIdentity(this.#node.nodeInfo().store ?? '')
    if (id === undefined)
      throw new QuorateError('NOT_READY', 'This node does not know the ID of its store yet; retry on another node.')
    const message = JSON.stringify([...this.#scope, unsigned])
    return createHmac('sha256', id).update(message).digest('base64url').slice(0, SIGNATURE_LENGTH)
  }
}
