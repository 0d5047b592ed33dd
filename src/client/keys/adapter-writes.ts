// The writes of the adapters. Each may need several requests, but counts as one write of the client: it takes its
// position in the order of writes when it is called, and a shutdown waits for it.
import type { DeleteCommand, PutCommand } from '../../api/commands.ts'
import { hasCode } from '../connection/supervisor.ts'
import type { AcceptedResult, ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { conditionOf, deleteCommand, deleteRangeCommand, putCommand } from '../options/commands.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { PutOptions } from '../options/options.ts'
import { listEntries } from './listing.ts'
import { deleteResult } from './results.ts'

/** An adapter may come from another copy of the package than its client, so the symbol is a registered one. */
export const ADAPTER_WRITES = Symbol.for('quorate.AdapterWrites')

export function adapterWritesOf(client: object): AdapterWrites {
  if (ADAPTER_WRITES in client) return client[ADAPTER_WRITES] as AdapterWrites
  throw new TypeError('The adapter needs a Client of the same release of Quorate.')
}

/** Tells whether the adapter may change an entry, without using its value. */
type IsOwn = (entry: Entry) => boolean

const DELETIONS_MAX = 1_000
const CLEAR = { name: 'clear', admitAs: 'continuation' } as const

export class AdapterWrites {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
  }

  /** Resolves with false, and writes nothing, if the key has a foreign entry. */
  async put(key: string, value: string, options: PutOptions, isOwn: IsOwn): Promise<boolean> {
    checkOptions(options, ALLOWED.put)
    return (await this.#writeIfOwn(key, putCommand(key, value, options), isOwn)) !== undefined
  }

  async delete(key: string, isOwn: IsOwn): Promise<boolean> {
    const result = await this.#writeIfOwn(key, deleteCommand(key, {}), isOwn)
    return result !== undefined && deleteResult(result, key).deleted
  }

  #writeIfOwn(key: string, command: PutCommand | DeleteCommand, isOwn: IsOwn): Promise<AcceptedResult | undefined> {
    // The read does not wait for the client's earlier writes, and one of them may delete the foreign entry.
    const prepare = (entry: Entry | undefined): typeof command =>
      entry === undefined || isOwn(entry) ? command : { ...command, condition: conditionOf({ ifAbsent: true }) }
    const prepared = this.#core.get(key, {}).then(prepare)
    return unless('PRECONDITION_FAILED', this.#core.writeWhenReady(prepared, { name: command.op }))
  }

  /**
   * Without `isOwn`, it deletes every key, and atomically if they fit into a revision. Later writes do not wait for a
   * listing. Instead, an empty write marks the position of the call, and keys with a higher revision are kept.
   */
  clear(prefix: string, isOwn?: IsOwn): Promise<void> {
    const core = this.#core
    const remove = ({ key, revision: ifRevision }: Entry): Promise<unknown> =>
      unless('PRECONDITION_FAILED', core.write(deleteCommand(key, { ifRevision }), CLEAR))
    return core.drain.write('clear', 'new', async () => {
      const deletion = deleteRangeCommand({ prefix })
      const [mark, deleted] = await Promise.all([
        // Without comparisons, `failure` never runs. It only orders the mark with the other writes to the range.
        core.write({ op: 'txn', compares: [], success: [], failure: [deletion] }, CLEAR),
        isOwn === undefined ? unless('RANGE_TOO_LARGE', core.write(deletion, CLEAR)) : undefined,
      ])
      if (deleted !== undefined) return
      const found: Entry[] = []
      for await (const entry of listEntries(core, { prefix, keysOnly: true })) {
        if (entry.revision <= mark.revision && isOwn?.(entry) !== false) found.push(entry)
        if (found.length === DELETIONS_MAX) await Promise.all(found.splice(0).map(remove))
      }
      await Promise.all(found.map(remove))
    })
  }
}

/** Resolves with undefined if the write fails with this code. */
const unless = <T>(code: 'PRECONDITION_FAILED' | 'RANGE_TOO_LARGE', write: Promise<T>): Promise<T | undefined> =>
  write.catch((error: unknown) => (hasCode(error, code) ? undefined : Promise.reject(error)))
