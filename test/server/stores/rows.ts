// Builds catalog rows for tests.
import { EMPTY_CATALOG } from '../../../src/api/stores.ts'
import { withRows } from '../../../src/server/stores/catalog-changes.ts'

export const OWNER = 'a'.repeat(16)

/** The running store with this number, on n1, n2 and n3 unless `fields` say otherwise. */
export const storeRow = (number, fields = {}) => ({
  id: String(number).padStart(16, '0'),
  name: `s${number}`,
  version: 0,
  owner: OWNER,
  phase: 'running',
  offset: 100 * number,
  machines: ['n1', 'n2', 'n3'],
  shards: 0,
  isOpen: false,
  bootstrap: null,
  ...fields,
})

export const viewOf = (...rows) => ({ catalog: withRows(EMPTY_CATALOG, rows), owner: OWNER })
