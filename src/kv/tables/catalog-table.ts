// Stores the catalog of stores as one document, which commands replace by compare-and-swap. Changes are planned outside
// the state machine. It enforces only the rule that involves the accounts.
import type { AuthMode } from '../../api/auth.ts'
import type { RejectionReason } from '../../api/rejections.ts'
import { decodeCatalog, EMPTY_CATALOG, encodeCatalog, isLive, type StoreCatalog } from '../../api/stores.ts'
import { CATALOG_ROW, rowOf, type RowWriter, type TableRow } from './rows.ts'

export class CatalogTable {
  #content = EMPTY_CATALOG
  #row = rowOf(CATALOG_ROW)

  get content(): StoreCatalog {
    return this.#content
  }

  get hasOpenStore(): boolean {
    return this.#content.stores.some((store) => isLive(store) && store.isOpen)
  }

  load(row: TableRow, value: Uint8Array): void {
    this.#row = row
    this.#content = decodeCatalog(Buffer.from(value).toString('utf8'))
  }

  /** Replaces the catalog, or returns the reason for leaving it unchanged. */
  replace(next: StoreCatalog, mode: AuthMode, writer: RowWriter): RejectionReason | undefined {
    if (next.version !== this.#content.version + 1) return 'catalog-outdated'
    const known = new Set(this.#content.stores.map(({ id }) => id))
    const addsOpenStore = next.stores.some((store) => isLive(store) && store.isOpen && !known.has(store.id))
    if (mode === 'enforce' && addsOpenStore) return 'store-open'
    writer.write(this.#row, Buffer.from(encodeCatalog(next), 'utf8'))
    this.#content = next
    return undefined
  }
}
