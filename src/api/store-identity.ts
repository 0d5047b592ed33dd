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
