// The public `startNode`: runs a node in the application's process, from either a few options or a full configuration.
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { stderr } from 'node:process'
import type { Logger as PinoLogger } from 'pino'
import { ConfigError } from '../config/index.ts'
import type { GivenConfig, LoadedConfig, NodeConfig } from '../config/index.ts'
import type { Logger } from '../node/ports.ts'
import { createLogger } from '../observability/logger.ts'
import { loadModule } from '../package-folder.ts'
import type { RunningNode } from '../running-node.ts'
import { embeddedConfig } from './embed-options.ts'
import type { EmbedOptions } from './embed-options.ts'
import { EmbeddedNode } from './embedded-node.ts'
import type { NodeKeeper } from './embedded-node.ts'
import { ThreadKeeper } from './thread-keeper.ts'

/** Starts a node in this process: `await startNode({ dataDir: 'data' })`. Opens only the ports named in the options. */
export function startNode(options: EmbedOptions): Promise<EmbeddedNode>
/** Starts a node with a configuration from `loadConfig`. */
export function startNode(config: GivenConfig, logger: PinoLogger): Promise<RunningNode>
export async function startNode(
  given: EmbedOptions | GivenConfig,
  logger?: PinoLogger,
): Promise<EmbeddedNode | RunningNode> {
  if (logger !== undefined)
    return (await loadModule(import('../start-node.ts'))).startNode(given as GivenConfig, logger)
  if (given !== null && typeof given === 'object' && 'peerListen' in given)
    throw new ConfigError(['startNode needs a logger beside a configuration; createLogger makes one'])
  return hold(given)
}

/** A node in this process, with its reference count. */
interface Shared {
  readonly keeper: Promise<NodeKeeper>
  holders: number
  closing: Promise<void> | undefined
}

/** Nodes by the real path of their data directory. The map is global, so that it survives module reloads. */
const KEY = Symbol.for('quorate.nodes')
const known = globalThis as { [KEY]?: Map<string, Shared> }

async function hold(options: EmbedOptions): Promise<EmbeddedNode> {
  const loaded = embeddedConfig(options)
  const nodes = (known[KEY] ??= new Map<string, Shared>())
  const path = realPath(loaded.config.dataDir)
  const running = nodes.get(path)
  if (running?.closing !== undefined) {
    // A failure to close is reported to the caller of `close`.
    await running.closing.catch(() => {})
    return hold(options)
  }
  if (running !== undefined && options.reuse !== true)
    throw new ConfigError([
      `this process already runs a node on ${options.dataDir}: close that one first, or share it with the option reuse`,
    ])
  const shared = running ?? { keeper: open(options, loaded), holders: 0, closing: undefined }
  nodes.set(path, shared)
  shared.holders++
  const leave = async (first: () => Promise<void>): Promise<void> => {
    if (--shared.holders > 0) return first()
    const close = async (): Promise<void> => {
      try {
        await first()
        await (await shared.keeper).close()
      } finally {
        nodes.delete(path)
      }
    }
    await (shared.closing = close())
  }
  try {
    return new EmbeddedNode(await shared.keeper, leave)
  } catch (error) {
    // The node never started, so closing it rejects with the error that is thrown below.
    await leave(async () => {}).catch(() => {})
    throw error
  }
}

async function open(options: EmbedOptions, { config, warnings }: LoadedConfig): Promise<NodeKeeper> {
  const logger = (options.logger ?? defaultLogger(config)) as PinoLogger
  for (const warning of warnings) logger.warn({}, warning)
  if (options.thread === 'worker') return ThreadKeeper.start(options, logger)
  const hasPeers = options.cluster !== undefined || options.join !== undefined
  const hasHttp = typeof options.listen === 'string' || options.settings?.['listen'] !== undefined
  const { Keeper } = await loadModule(import('./keeper.ts'))
  const keeper = new Keeper(config, logger, { hasHttp, hasPeers })
  await keeper.start()
  return keeper
}

function defaultLogger({ name, logLevel, logFormat }: NodeConfig): Logger {
  const pretty = logFormat === 'pretty' || (logFormat === 'auto' && stderr.isTTY)
  return createLogger({ level: logLevel, pretty, color: stderr.isTTY, node: name }).log
}

/** Resolves symbolic links even if the directory does not exist yet, so that two paths to it cannot start two nodes. */
function realPath(path: string): string {
  const whole = resolve(path)
  if (existsSync(whole)) return realpathSync(whole)
  return dirname(whole) === whole ? whole : join(realPath(dirname(whole)), basename(whole))
}
