// JSON schemas for /v1/stores. stores.ts has the TypeScript types and explains the fields.
import { Type } from 'typebox'
import { closed, count, literals, orNull } from './schema-parts.ts'

const names = (description: string) => Type.Array(Type.String(), { description })
const offset = count("Added to the client port of any machine, it gives the store's port on that machine")

const location = {
  name: Type.String(),
  id: Type.String(),
  phase: literals('bootstrapping', 'running'),
  offset,
  port: count("The store's port on the machine that responded"),
}
const shards = { name: Type.String(), shards: Type.Array(Type.Object(location, closed)) }
const token = orNull(Type.String({ description: "The store's admin token, if main enforces accounts" }))

export const StoreAnswer = Type.Union([Type.Object(location, closed), Type.Object(shards, closed)])
export const CreatedStoreAnswer = Type.Union([
  Type.Object({ ...location, token }, closed),
  Type.Object({ ...shards, token }, closed),
])
export const DroppedStoreAnswer = Type.Object({ dropped: names('The store, or its shards') }, closed)

export const CreateStoreRequest = Type.Object(
  {
    on: Type.Optional(names('One, three or five machines; by default the three with the fewest stores')),
    port: Type.Optional(count('By default the lowest free port that no store has had')),
    shards: Type.Optional(count('Creates this many stores, named <store>.0, <store>.1 and so on')),
  },
  closed,
)
export const MoveStoreRequest = Type.Object({ from: Type.String(), to: Type.String() }, closed)

const age = orNull(count('Milliseconds'))
const status = {
  ...location,
  shards: count('The total number of shards if this store is a shard, otherwise 0'),
  health: literals('healthy', 'starting', 'moving', 'degraded', 'unavailable', 'unregistered'),
  machines: names('The machines that should vote'),
  voters: orNull(names('The machines that do vote')),
  leader: orNull(Type.String()),
  tolerance: orNull(count('Number of additional voters that can fail without losing quorum')),
  revision: orNull(count('The revision on the leader')),
  dbBytes: orNull(count("Size of the leader's state on disk in bytes")),
  clusterVersion: orNull(count('It follows the cluster version of main')),
  authMode: orNull(literals('off', 'permissive', 'enforce')),
  backup: orNull(Type.Object({ baseAgeMs: age, logAgeMs: age }, closed)),
  nodes: Type.Array(
    Type.Object(
      {
        machine: Type.String(),
        pid: count('Process id'),
        snapshotBytes: Type.Optional(count('Bytes received of the current or latest snapshot')),
        lagEntries: Type.Optional(count('Log entries behind the leader')),
      },
      closed,
    ),
  ),
  problems: names('What is wrong, and what to do'),
  rejectedRestores: Type.Optional(names('The ids of restores that will never take effect')),
}

export const StoresAnswer = Type.Object(
  {
    self: Type.Object({ name: Type.String(), offset }, { ...closed, description: 'The store that responded' }),
    current: Type.Boolean({ description: 'False if main has no majority, so that the list may be outdated' }),
    machines: Type.Array(Type.Object({ name: Type.String(), available: Type.Boolean() }, closed)),
    stores: Type.Array(Type.Object(status, closed)),
    stopping: Type.Optional(
      Type.Array(Type.Object({ name: Type.String(), machine: Type.String() }, closed), {
        description: 'The dropped stores that a machine still runs or relays',
      }),
    ),
  },
  closed,
)
