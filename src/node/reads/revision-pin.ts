// Pins the state at one revision while it is read in pages. If a snapshot replaces the state meanwhile, the same
// revision is read from the new state. This works because revisions are identical on all nodes, as long as they have
// not been compacted.
import { QuorateError } from '../../api/errors.ts'
import type { Revision } from '../../kv/types.ts'
import type { StateStore, StateView } from '../ports.ts'
import { stateUnreadable } from '../errors.ts'

export interface PinPort {
  /** The current state. */
  readonly store: StateStore
  fail(error: unknown): void
}

interface Pin {
  readonly store: StateStore
  readonly view: StateView
}

export class RevisionPin {
  readonly #port: PinPort
  #revision: Revision
  /**
   * True if the pin was created at the latest revision and nothing has been read yet. Such a pin may move to a later
   * revision if a snapshot replaces the state and the original revision is compacted there.
   */
  #isFloating: boolean
  #pin: Pin | undefined
  #isReleased = false

  /** Pins the state at `revision`, or at the latest one. Throws COMPACTED or BAD_PARAMETER. */
  constructor(port: PinPort, revision: Revision | undefined, { isFloating = false } = {}) {
    this.#port = port
    this.#revision = revision ?? port.store.meta.revision
    this.#isFloating = isFloating && revision === undefined
    this.#pin = this.#open()
  }

  /** The revision that is read. */
  get revision(): Revision {
    return this.#revision
  }

  /** Runs `callback`, and retries it if the state was replaced in the meantime. A failed read stops the node. */
  async use<T>(callback: (view: StateView) => Promise<T>): Promise<T> {
    for (;;) {
      const { store, view } = this.#pinned()
      try {
        const seen = await callback(view)
        if (view.missesRecreatedKeys && this.#revision < store.meta.compactRevision) {
          await this.release()
          continue
        }
        this.#isFloating = false
        return seen
      } catch (error) {
        if (error instanceof QuorateError) throw error
        if (store !== this.#port.store) continue
        this.#port.fail(error)
        throw stateUnreadable(error)
      }
    }
  }

  /** Releases the state until the next `use`, which fails with COMPACTED if the revision has been compacted by then. */
  async release(): Promise<void> {
    const pin = this.#pin
    this.#pin = undefined
    if (pin !== undefined) await this.#close(pin)
  }

  /** Releases the state permanently. A pending `use` may still complete. */
  async end(): Promise<void> {
    this.#isReleased = true
    await this.release()
  }

  #pinned(): Pin {
    const pin = this.#pin
    if (pin?.store === this.#port.store) return pin
    if (this.#isReleased) throw new QuorateError('SHUTTING_DOWN', 'The listing was closed.', { outcome: 'not-applied' })
    const fresh = this.#open()
    this.#pin = fresh
    if (pin !== undefined) void this.#close(pin)
    return fresh
  }

  #open(): Pin {
    const { store } = this.#port
    const { compactRevision, revision } = store.meta
    if (this.#isFloating && this.#revision < compactRevision) this.#revision = revision
    checkRevision(this.#revision, store)
    return { store, view: store.openView() }
  }

  async #close({ store, view }: Pin): Promise<void> {
    try {
      await view.close()
    } catch (error) {
      // A replaced state closes its views itself.
      if (store === this.#port.store) this.#port.fail(error)
    }
  }
}

function checkRevision(revision: Revision, store: StateStore): void {
  const { compactRevision, revision: latest } = store.meta
  if (revision > latest) {
    throw new QuorateError('BAD_PARAMETER', `Revision ${revision} is in the future; the latest is ${latest}.`)
  }
  if (revision < compactRevision) throw compacted(revision, compactRevision)
}

export const compacted = (revision: Revision, compactRevision: Revision): QuorateError =>
  new QuorateError(
    'COMPACTED',
    `Revision ${revision} has been compacted; history is kept from revision ${compactRevision} on.`,
    { details: { compactRevision } },
  )
