// Tells stores apart. A port says nothing about the store behind it: it may be forwarded to another cluster, and a
// store that is restored or created again keeps its port. Nodes therefore name their store in each response.

export interface StoreIdentity {
  readonly name: string
  /** Changes when the store is restored or created again. Undefined if the node does not know it yet. */
  readonly id?: string | undefined
}

/** Parses the value of the Quorate-Store header. */
export function parseStoreIdentity(text: string): StoreIdentity {
  const [name = '', id] = text.split(' ')
  return { name, id }
}

export const formatStoreIdentity = ({ name, id }: StoreIdentity): string => (id === undefined ? name : `${name} ${id}`)

/** Whether the two are known to be different stores. */
export const isOtherStore = (a: StoreIdentity | undefined, b: StoreIdentity | undefined): boolean =>
  a !== undefined && b !== undefined && (a.name !== b.name || (a.id !== b.id && ![a.id, b.id].includes(undefined)))

/** Marks a lock, leadership or lease. The symbol is registered, so that other copies of the client know it too. */
const ISSUER = Symbol.for('quorate.issuingStore')

export const setIssuer = <T extends object>(object: T, store: StoreIdentity | undefined): T =>
  Object.defineProperty(object, ISSUER, { value: store })

/** Returns undefined for a lease ID or a plain `{ name, token }`. */
export const issuerOf = (object: unknown): StoreIdentity | undefined =>
  (object as { readonly [ISSUER]?: StoreIdentity } | undefined)?.[ISSUER]
