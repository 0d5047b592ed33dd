// The options of an embedded node, and their translation into a node configuration.
import { ConfigError, loadConfig, type LoadedConfig } from '../config/index.ts'
import { SETTING_NAMES } from '../config/settings.ts'
import type { Logger } from '../../node/ports.ts'

export interface EmbedOptions {
  /** The data directory. It is created if it does not exist. */
  readonly dataDir: string
  /** The name of this node in its cluster. Default: n1. Required with `cluster` or `join`. */
  readonly name?: string
  /**
   * The initial members, including this node: each name with its peer address (host:port). Without `cluster` and
   * `join`, the node forms a single-node cluster.
   */
  readonly cluster?: Readonly<Record<string, string>>
  /**
   * Peer addresses (host:port) of a running cluster to join. The setting `peer-listen` gives this node's own peer
   * address.
   */
  readonly join?: readonly string[]
  /** The address (host:port) for clients in other processes and for the web UI. By default, no HTTP port is opened. */
  readonly listen?: string | false
  /** Receives the log records of all levels. By default, warnings and errors go to stderr. */
  readonly logger?: Logger
  /** Shares the node that this thread has started on `dataDir`, if any. Use it with frameworks that reload modules. */
  readonly reuse?: boolean
  /** `worker` runs the node in a worker thread, so that a blocked event loop does not delay it. Default: main. */
  readonly thread?: 'main' | 'worker'
  /**
   * Any other setting of `quorate serve`, keyed by its flag name. `log-segment-size` and `ballast-size` default to
   * 4MiB. `shutdown-delay` and `store-wait` have no effect.
   */
  readonly settings?: Readonly<Record<string, string>>
}

const OPTIONS: ReadonlySet<string> = new Set([
  'dataDir',
  'name',
  'cluster',
  'join',
  'listen',
  'logger',
  'reuse',
  'thread',
  'settings',
] satisfies (keyof EmbedOptions)[])

/** The peer address of a standalone node. It is recorded in the data directory, but no port is opened. */
const STANDALONE_ADDRESS = '127.0.0.1:7701'

/**
 * Smaller file sizes for embedded nodes, which usually hold little data. The defaults of `quorate serve` would
 * preallocate 96 MiB.
 */
const SMALL_PREALLOCATION = { 'log-segment-size': '4MiB', 'ballast-size': '4MiB' }

/** Throws a {@link ConfigError} that lists all problems. */
export function embeddedConfig(options: EmbedOptions): LoadedConfig {
  const { dataDir, name = 'n1', cluster, join, listen, settings = {} } = options
  const problems = validateOptions(options)
  if (problems.length > 0) throw new ConfigError(problems)
  const ownAddress = cluster?.[name]
  const members = cluster ?? (join === undefined ? { [name]: STANDALONE_ADDRESS } : undefined)
  const flags = {
    name,
    'data-dir': dataDir,
    ...(members && {
      'initial-cluster': Object.entries(members)
        .map((member) => member.join('='))
        .join(','),
    }),
    ...(join && { join: join.join(',') }),
    ...(ownAddress !== undefined && { 'peer-listen': ownAddress }),
    ...(typeof listen === 'string' && { listen }),
    'log-level': 'warn',
    ...SMALL_PREALLOCATION,
    ...settings,
  }
  return loadConfig({ flags, env: {} })
}

function validateOptions(options: EmbedOptions): string[] {
  if (typeof options !== 'object' || options === null)
    return ["startNode needs an options object, such as { dataDir: 'data' }"]
  const { dataDir, name, cluster, join, thread = 'main', settings = {} } = options
  const problems = Object.keys(options)
    .filter((option) => !OPTIONS.has(option))
    .map((option) => `there is no option ${option}; valid options are ${[...OPTIONS].join(', ')}`)
  if (typeof dataDir !== 'string' || dataDir === '')
    problems.push("the option dataDir is missing; set it to the data directory, such as { dataDir: 'data' }")
  for (const setting of Object.keys(settings))
    if (!SETTING_NAMES.some((known) => known === setting))
      problems.push(`there is no setting ${setting}; see docs/reference/settings.md for the valid settings`)
  if (!['main', 'worker'].includes(thread)) problems.push("the option thread must be 'main' or 'worker'")
  const isMember = cluster !== undefined || join !== undefined
  if (isMember && name === undefined)
    problems.push('the option name is missing; it is required with the option cluster or join')
  if (cluster !== undefined && name !== undefined && !Object.hasOwn(cluster, name))
    problems.push(`the option cluster lists ${Object.keys(cluster).join(', ')}, but not this node, ${name}`)
  if (join !== undefined && cluster === undefined && settings['peer-listen'] === undefined)
    problems.push("the option join needs a peer address for this node; set settings: { 'peer-listen': 'HOST:PORT' }")
  return problems
}
