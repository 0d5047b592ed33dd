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

/** Whether the two are known to be the same store. If an ID is missing, neither this nor `isOtherStore` holds. */
export const isSameStore = (a: StoreIdentity | undefined, b: StoreIdentity | undefined): boolean =>
  a?.id !== undefined && a.id === b?.id && a.name === b.name

/**
 * Whether a node lacks the ID that is already known. It either belongs to a new store, or has not caught up with the
 * known one. A linearizable response rules out the latter.
 */
export const lacksKnownId = (seen: StoreIdentity | undefined, known: StoreIdentity | undefined): boolean =>
  seen !== undefined && seen.id === undefined && known?.id !== undefined

/** A restored store inherits this many of the 16 digits of its ID, unless it is an independent copy. */
const LINEAGE_DIGITS = 8

/** Returns a new ID in the lineage of `original`. `random` has 16 hex digits. */
export const successorId = (original: string | undefined, random: string): string =>
  original === undefined ? random : original.slice(0, LINEAGE_DIGITS) + random.slice(LINEAGE_DIGITS)

/** Whether the two stores descend from the same original, through any number of restores. */
export const isSameLineage = (a: StoreIdentity, b: StoreIdentity): boolean =>
  a.name === b.name && a.id?.slice(0, LINEAGE_DIGITS) === b.id?.slice(0, LINEAGE_DIGITS)
