// Completes a configuration that an application has written by hand.
import { ConfigError } from './config-error.ts'
import { passThroughFields, type NodeConfig } from './node-config.ts'
import { SETTING_NAMES, settingOf } from './settings.ts'

const REQUIRED_FIELDS = ['name', 'dataDir', 'listen', 'peerListen', 'peerAdvertise', 'initialCluster'] as const

/**
 * A `NodeConfig` in which only `name`, `dataDir`, `listen`, `peerListen`, `peerAdvertise` and `initialCluster` are
 * required. @opaque
 */
export type PartialNodeConfig = Pick<NodeConfig, (typeof REQUIRED_FIELDS)[number]> & Partial<NodeConfig>

/** Fills in defaults for missing or undefined fields. Throws a {@link ConfigError} if a required field is missing. */
export function completeConfig(config: PartialNodeConfig): NodeConfig {
  const missing = REQUIRED_FIELDS.filter((name) => config[name] === undefined)
  if (missing.length > 0)
    throw new ConfigError([
      `the node configuration is missing ${missing.join(', ')}; use loadConfig to create a complete one`,
    ])
  return {
    ...passThroughFields(Object.fromEntries(SETTING_NAMES.map((name) => [name, settingOf(name).default]))),
    join: [],
    clusterToken: '',
    advertise: undefined,
    peerSecret: undefined,
    backup: undefined,
    ...(Object.fromEntries(Object.entries(config).filter(([, value]) => value !== undefined)) as PartialNodeConfig),
  }
}
