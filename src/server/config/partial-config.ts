// The configuration that an application passes to `startNode`: either the result of `loadConfig`, or a hand-written
// object that may omit fields added after release 0.1.0.
import type { Omittable } from '../../lib/omittable.ts'
import { ConfigError } from './config-error.ts'
import { passThroughFields, type LoadedConfig, type NodeConfig } from './node-config.ts'
import { SETTING_NAMES, settingOf } from './settings.ts'

/**
 * The fields of release 0.1.0. Never add to this list: applications written for that release do not set newer fields.
 */
const ORIGINAL_FIELDS = [
  'name',
  'dataDir',
  'listen',
  'peerListen',
  'initialCluster',
  'advertise',
  'peerAdvertise',
  'clusterToken',
  'peerSecret',
  'heartbeatMs',
  'electionTimeoutMs',
  'logLevel',
  'logFormat',
  'cacheBytes',
  'logSegmentBytes',
  'logRetainBytes',
  'logRetainEntries',
  'spaceReserveBytes',
  'ballastBytes',
  'historyAgeMs',
  'historyRevisions',
  'historyBytes',
] as const satisfies readonly (keyof NodeConfig)[]

type OriginalField = (typeof ORIGINAL_FIELDS)[number]
type RequiredField = keyof { [K in keyof NodeConfig as object extends Pick<NodeConfig, K> ? never : K]: K }
type AddedField = Exclude<RequiredField, OriginalField>

/**
 * A hand-written configuration. It has the fields of `NodeConfig`, but the type of every optional field includes
 * `undefined`. @opaque
 */
export type PartialNodeConfig = Pick<NodeConfig, OriginalField> & Partial<NodeConfig>

// The type exported as `NodeConfig`. Applications written for 0.1.0 construct it without the newer fields, while those
// written for 0.2.0 read these fields and expect them to be defined. Both may extend it, so it cannot be a union.
/** The configuration of a node. Omitted optional fields get their defaults. */
export interface PublicConfig extends Omit<NodeConfig, AddedField>, Omittable<Pick<NodeConfig, AddedField>> {}

/** The result of `loadConfig`. */
export interface PublicLoadedConfig extends Omit<LoadedConfig, 'config'> {
  /** The configuration to pass to `startNode`. */
  readonly config: PublicConfig
}

/** Takes the defaults from the settings schema. A new field without a default is a compile error. */
const defaults = (): Pick<NodeConfig, AddedField> => ({
  ...passThroughFields(Object.fromEntries(SETTING_NAMES.map((name) => [name, settingOf(name).default]))),
  join: [],
  backup: undefined,
})

const MAY_BE_UNDEFINED: ReadonlySet<OriginalField> = new Set(['advertise', 'peerSecret'])

/**
 * Fills in defaults for missing or undefined fields. Throws a {@link ConfigError} if a field without a default is
 * missing.
 */
export function completeConfig(config: PartialNodeConfig): NodeConfig {
  const given = Object.entries(config).filter(([, value]) => value !== undefined)
  const complete: Partial<NodeConfig> = { ...defaults(), ...Object.fromEntries(given) }
  const missing = ORIGINAL_FIELDS.filter((name) => complete[name] === undefined && !MAY_BE_UNDEFINED.has(name))
  if (missing.length === 0) return complete as NodeConfig
  throw new ConfigError([
    `the node configuration is missing ${missing.join(', ')}; use loadConfig to create a complete one`,
  ])
}
