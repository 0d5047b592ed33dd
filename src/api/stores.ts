// The catalog of stores: its types, naming rules and encoding. Log entries and the stored row use the same JSON
// document.
import { DecodeError } from '../lib/bytes.ts'
import { Hasher64, hashToHex } from '../lib/hash.ts'
import { HEX_ID, MEMBER_NAME } from '../lib/identifiers.ts'

/** The store that every cluster has. It holds the catalog and is not listed in it. */
export const MAIN_STORE = 'main'

export const STORE_LIMITS = {
  /** The maximum number of stores besides `main`. Each shard counts as one. */
  storesMax: 32,
  /** The number of dropped and replaced stores that the catalog remembers for machines that return later. */
  retiredMax: 256,
  machinesMax: 5,
  /** The distance between the ports of two stores. It leaves room for the nodes of `quorate dev`. */
  offsetStep: 100,
} as const

/** Matches a name that an operator may choose. */
export const STORE_NAME = /^[a-z][a-z0-9-]{0,31}$/
/** Matches the name of a store or of a single shard, such as `events.3`. */
export const STORE_OR_SHARD_NAME = /^[a-z][a-z0-9-]{0,31}(?:\.(?:0|[1-9]\d?))?$/

export const shardName = (name: string, index: number): string => `${name}.${index}`

/** Maps `events.3` to `events`, and the name of any other store to itself. */
export const withoutShard = (name: string): string => name.split('.')[0]!

/**
 * The name of a machine's node in a store. It includes the store, so that a client never mistakes it for a node of
 * another store on the same port.
 */
export const storeMemberName = (store: string, machine: string): string => `${store}.${machine}`

/** The inverse of {@link storeMemberName}. */
export const machineOfMember = (store: string, member: string): string =>
  member.startsWith(`${store}.`) ? member.slice(store.length + 1) : member

/**
 * - `bootstrapping`: the store is being created and accepts no clients.
 * - `running`: the store may contain acknowledged writes, so it is never bootstrapped again.
 * - `replaced`: a restore has replaced it with a store of the same name. Its data is kept.
 * - `dropped`: its data is to be deleted.
 */
export type StorePhase = 'bootstrapping' | 'running' | 'replaced' | 'dropped'

const PHASES: readonly unknown[] = ['bootstrapping', 'running', 'replaced', 'dropped'] satisfies StorePhase[]

/** What all machines need in order to bootstrap a store identically. */
export interface StoreBootstrap {
  /** The peer addresses of the initial members, in the order of `machines`. */
  readonly peers: readonly string[]
  /** SHA-256 of the first admin token, in hex. Null if the store starts without accounts. */
  readonly adminTokenHash: string | null
}

export interface StoreRow {
  /** 16 random hex digits. It is also the store's cluster token. */
  readonly id: string
  readonly name: string
  /** The catalog version that last changed this row. */
  readonly version: number
  /** See {@link catalogOwner}. */
  readonly owner: string
  readonly phase: StorePhase
  /** Added to the client and peer ports of each machine. */
  readonly offset: number
  /** The machines that should vote. The first one is the preferred leader. */
  readonly machines: readonly string[]
  /** The total number of shards if this store is a shard, otherwise 0. */
  readonly shards: number
  /** True if the store did not enforce accounts when it was last checked. */
  readonly isOpen: boolean
  /** Null except in the phase `bootstrapping`. */
  readonly bootstrap: StoreBootstrap | null
}

export interface StoreCatalog {
  /** Increases by one with every change. */
  readonly version: number
  /** Every offset that a store has ever had, so that ports are not reused by accident. */
  readonly usedOffsets: readonly number[]
  readonly stores: readonly StoreRow[]
}

export const EMPTY_CATALOG: StoreCatalog = { version: 0, usedOffsets: [], stores: [] }

/**
 * Identifies one instance of `main`. A restored `main` is a different instance, so it can tell which rows it has merely
 * inherited. Their stores may belong to a cluster that is still running.
 */
export const catalogOwner = ({
  clusterId,
  life,
}: {
  readonly clusterId: string
  readonly life: string | null
}): string => hashToHex(new Hasher64().bytes(Buffer.from(`${clusterId} ${life}`)).finish())

/** Whether the store has been neither dropped nor replaced. */
export const isLive = ({ phase }: Pick<StoreRow, 'phase'>): boolean => phase === 'bootstrapping' || phase === 'running'

// ------------------------------------------------------------------------------------------------------------ encoding

const HASH = /^[0-9a-f]{64}$/
const PORT_MAX = 65_535

function check(condition: boolean, what: string): asserts condition {
  if (!condition) throw new DecodeError(`the catalog of stores has an invalid ${what}`)
}

const matches = (pattern: RegExp, value: unknown): boolean => typeof value === 'string' && pattern.test(value)
const isCount = (value: unknown, max = Number.MAX_SAFE_INTEGER): boolean =>
  Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= max
const isList = (value: unknown, max: number, isItem: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.length <= max && value.every(isItem)
const isOffset = (value: unknown): boolean =>
  isCount(value, PORT_MAX) && value !== 0 && (value as number) % STORE_LIMITS.offsetStep === 0

/** Validates a row, and returns a copy with its fields in canonical order. Throws a DecodeError. */
export function checkStoreRow(value: unknown): StoreRow {
  const { id, name, version, owner, phase, offset, machines, shards, isOpen, bootstrap } = (value ?? {}) as StoreRow
  check(matches(HEX_ID, id) && matches(HEX_ID, owner), 'id')
  check(matches(STORE_OR_SHARD_NAME, name), 'name')
  check(isCount(version) && PHASES.includes(phase) && typeof isOpen === 'boolean', 'state')
  check(isOffset(offset), 'port offset')
  check(isCount(shards, STORE_LIMITS.storesMax), 'number of shards')
  check(
    isList(machines, STORE_LIMITS.machinesMax, (machine) => matches(MEMBER_NAME, machine)),
    'list of machines',
  )
  const row = { id, name, version, owner, phase, offset, machines, shards, isOpen }
  if (phase !== 'bootstrapping') return { ...row, bootstrap: null }
  const { peers, adminTokenHash } = (bootstrap ?? {}) as StoreBootstrap
  const isPeer = (peer: unknown): boolean => matches(/^[!-~]{1,300}$/, peer)
  check(isList(peers, machines.length, isPeer) && peers.length === machines.length, 'list of initial members')
  check(adminTokenHash === null || matches(HASH, adminTokenHash), 'token hash')
  return { ...row, bootstrap: { peers, adminTokenHash } }
}

function checkCatalog(value: unknown): StoreCatalog {
  const { version, usedOffsets, stores } = (value ?? {}) as StoreCatalog
  const { storesMax, retiredMax, offsetStep } = STORE_LIMITS
  check(isCount(version), 'version')
  check(isList(usedOffsets, PORT_MAX / offsetStep, isOffset), 'list of port offsets')
  check(Array.isArray(stores) && stores.length <= storesMax + retiredMax, 'list of stores')
  return { version, usedOffsets, stores: stores.map(checkStoreRow) }
}

export const encodeCatalog = (catalog: StoreCatalog): string => JSON.stringify(checkCatalog(catalog))

/** Accepts only the exact output of {@link encodeCatalog}, so that each catalog has one encoding. */
export function decodeCatalog(text: string): StoreCatalog {
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch (error) {
    throw new DecodeError(`the catalog of stores is not valid JSON: ${String(error)}`)
  }
  const catalog = checkCatalog(parsed)
  check(JSON.stringify(catalog) === text, 'encoding')
  return catalog
}
