// Checks the invariant of the pointer index (src/storage/state-db/pointers/README.md) against the changes that a store
// has applied and the rows on its disk. It starts no disk operation and changes no page, so it cannot affect a run.
import { present } from '../../../src/lib/assert.ts'
import type { KeyChange, KeyPointer } from '../../../src/kv/types.ts'
import type { StateStore } from '../../../src/node/ports.ts'
import type { StatePointer } from '../../../src/storage/state-db/disk/pointer-file.ts'
import { KEYSPACE, pointerKey, userKeyOf } from '../../../src/storage/state-db/format/keys.ts'
import { decodePointer } from '../../../src/storage/state-db/format/record-codec.ts'
import { UNKNOWN, type IndexPage } from '../../../src/storage/state-db/pointers/index-page.ts'
import { PageDirectory } from '../../../src/storage/state-db/pointers/page-directory.ts'
import { ListCursor } from '../../../src/storage/state-db/pointers/pointer-list.ts'
import { END } from '../../../src/storage/state-db/pointers/spans.ts'
import type { Disk } from './disk.ts'
import type { Situations } from './situations.ts'

type StateDisk = Pick<Disk, 'files' | 'store'>

/**
 * Returns the pages of a store's index. They are private, so this intercepts the getter through which `stats` reads
 * their size. That also applies the buffered changes.
 */
export function pagesOf(store: StateStore): PageDirectory {
  const { prototype } = PageDirectory
  const original = present(Object.getOwnPropertyDescriptor(prototype, 'sizeBytes'), 'PageDirectory.sizeBytes')
  const found: PageDirectory[] = []
  Object.defineProperty(prototype, 'sizeBytes', {
    get(this: PageDirectory) {
      found.push(this)
      return 0
    },
  })
  try {
    store.stats()
  } finally {
    Object.defineProperty(prototype, 'sizeBytes', original)
  }
  return present(found[0], 'a read of PageDirectory.sizeBytes by stats()')
}

/** Returns the rows of the current state's main database. */
function rowsOn({ files, store }: StateDisk): ReadonlyMap<string, Buffer> {
  const { state } = JSON.parse(files.content('/0/pointer').toString().split('\n')[0]!) as StatePointer
  return present(new Map(store.states()).get(state), 'the current state').main.values
}

export class IndexChecker {
  readonly #store: StateStore
  readonly #disk: StateDisk
  readonly #situations: Situations
  readonly #pages: PageDirectory
  /** The latest pointer of each key, including tombstones that the store may have removed. */
  readonly #latest = new Map<string, KeyPointer>()

  /** The store must not have applied anything since it was opened. */
  constructor(store: StateStore, disk: StateDisk, situations: Situations) {
    this.#store = store
    this.#disk = disk
    this.#situations = situations
    this.#pages = pagesOf(store)
    for (const [text, stored] of rowsOn(disk)) {
      if (text.charCodeAt(0) !== KEYSPACE.pointers) continue
      const name = Buffer.from(text, 'latin1')
      this.#latest.set(userKeyOf(name), decodePointer(name, stored))
    }
  }

  onChange({ record, pointer }: KeyChange): void {
    this.#latest.set(record.key, pointer)
  }

  /** Describes the first violation, if any. Call it between log entries, while the change buffer is empty. */
  violation(): string | undefined {
    let rows: ReadonlyMap<string, Buffer> | undefined
    const hasRow = (key: string): boolean => (rows ??= rowsOn(this.#disk)).has(pointerKey(key).toString('latin1'))
    for (let nth = 0, from = ''; from !== END; from = this.#pages.endOf(nth++)) {
      const to = this.#pages.endOf(nth)
      const expected = new Map<string, KeyPointer>()
      for (const [key, pointer] of this.#latest) if (from <= key && key < to) expected.set(key, pointer)
      const violation = this.#pageViolation(this.#pages.at(nth), expected, hasRow)
      if (violation !== undefined) return `the page from "${from}" ${violation}`
    }
    this.#situations.met(rows === undefined ? 'index-complete' : 'index-evicted')
    return undefined
  }

  /** `expected` has all keys of the page, and is reduced to the missing ones. */
  #pageViolation(
    page: IndexPage,
    expected: Map<string, KeyPointer>,
    hasRow: (key: string) => boolean,
  ): string | undefined {
    for (const cursor = new ListCursor(page.entries); cursor.next();) {
      const { key, known } = cursor.decode()
      const [{ at }, latest] = [known.pointer!, expected.get(key)?.at]
      if (at.revision !== latest?.revision || at.sub !== latest.sub)
        return `has "${key}" at ${JSON.stringify(at)} instead of ${JSON.stringify(latest)}`
      expected.delete(key)
    }
    const newest = present(page.missingNewest, 'IndexPage.missingNewest')
    let live = 0
    for (const [key, { at, isTombstone }] of expected) {
      // History removal may have deleted this pointer.
      if (isTombstone && at.revision < this.#store.meta.compactRevision) continue
      if (!hasRow(key)) return `has no entry for "${key}", which has no row on disk`
      if (at.revision > newest) return `has no entry for "${key}" at ${at.revision}, but its summary ends at ${newest}`
      if (!isTombstone) live++
    }
    if (page.missingLive === live || Object.is(page.missingLive, UNKNOWN)) return undefined
    return `counts ${page.missingLive} missing live keys instead of ${live}`
  }
}
