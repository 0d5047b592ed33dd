// The public `startNode`: runs a node in the application's process, from either a few options or a full configuration.
import { stderr } from 'node:process'
import type { Logger as PinoLogger } from 'pino'
import { realPath, withAbsolutePaths } from '../config/absolute-paths.ts'
import { ConfigError, type PartialNodeConfig, type LoadedConfig, type NodeConfig } from '../config/index.ts'
import type { Logger } from '../../node/ports.ts'
import { createLogger } from '../observability/logger.ts'
import { loadModule } from '../../package-root.ts'
import type { RunningNode } from '../running-node.ts'
import { embeddedConfig, type EmbedOptions } from './embed-options.ts'
import { EmbeddedNode, type NodeSupervisor } from './embedded-node.ts'
import { WorkerSupervisor } from './worker-supervisor.ts'

/**
 * Starts a node in this process: `await startNode({ dataDir: 'data' })`. Opens only the ports named in the options.
 */
export function startNode(options: EmbedOptions): Promise<EmbeddedNode>
/**
 * Starts a node with a configuration from `loadConfig`, or with a hand-written one, whose omitted fields get their
 * defaults. Resolves once the node is listening, even if the cluster has no leader yet.
 */
export function startNode(config: PartialNodeConfig, logger: PinoLogger): Promise<RunningNode>
export async function startNode(
  given: EmbedOptions | PartialNodeConfig,
  logger?: PinoLogger,
): Promise<EmbeddedNode | RunningNode> {
  if (logger !== undefined)
    return (await loadModule(import('../start-node.ts'))).startNode(given as PartialNodeConfig, logger)
  if (given !== null && typeof given === 'object' && 'peerListen' in given)
    throw new ConfigError(['startNode needs a logger when it is given a configuration; create one with createLogger'])
  return acquire(given)
}

/** A node in this process, with its reference count. */
interface SharedNode {
  readonly supervisor: Promise<NodeSupervisor>
  holders: number
  closing: Promise<void> | undefined
}

/** Nodes by the real path of their data directory. The map is global, so that it survives module reloads. */
const REGISTRY_KEY = Symbol.for('quorate.nodes')
const globals = globalThis as { [REGISTRY_KEY]?: Map<string, SharedNode> }

async function acquire(options: EmbedOptions): Promise<EmbeddedNode> {
  const loaded = embeddedConfig(options)
  const nodes = (globals[REGISTRY_KEY] ??= new Map<string, SharedNode>())
  const path = realPath(loaded.config.dataDir)
  const running = nodes.get(path)
  if (running?.closing !== undefined) {
    // A failure to close is reported to the caller of `close`.
    await running.closing.catch(() => {})
    return acquire(options)
  }
  if (running !== undefined && options.reuse !== true)
    throw new ConfigError([
      `this process already runs a node on ${options.dataDir}: close that one first, or share it with the option reuse`,
    ])
  const shared = running ?? { supervisor: open(options, loaded), holders: 0, closing: undefined }
  nodes.set(path, shared)
  shared.holders++
  const release = async (cleanup: () => Promise<void>): Promise<void> => {
    if (--shared.holders > 0) return cleanup()
    const close = async (): Promise<void> => {
      try {
        await cleanup()
        await (await shared.supervisor).close()
      } finally {
        nodes.delete(path)
      }
    }
    await (shared.closing = close())
  }
  try {
    return new EmbeddedNode(await shared.supervisor, release)
  } catch (error) {
    // The node never started, so closing it rejects with the error that is thrown below.
    await release(async () => {}).catch(() => {})
    throw error
  }
}

async function open(options: EmbedOptions, { config: loaded, warnings }: LoadedConfig): Promise<NodeSupervisor> {
  const hasPeers = options.cluster !== undefined || options.join !== undefined
  const hasHttp = typeof options.listen === 'string' || options.settings?.['listen'] !== undefined
  // The default URL would send clients to whichever program has the default port.
  const advertise = hasHttp || options.settings?.['advertise'] !== undefined ? loaded.advertise : undefined
  // The application may change its working directory before the node has started.
  const setup = { config: { ...withAbsolutePaths(loaded), advertise }, warnings, ports: { hasHttp, hasPeers } }
  const logger = options.logger ?? defaultLogger(loaded)
  if (options.thread === 'worker') return WorkerSupervisor.start(setup, logger)
  return (await loadModule(import('./supervisor.ts'))).InProcessSupervisor.start(setup, logger)
}

function defaultLogger({ name, logLevel, logFormat }: NodeConfig): Logger {
  const pretty = logFormat === 'pretty' || (logFormat === 'auto' && stderr.isTTY)
  return createLogger({ level: logLevel, pretty, color: stderr.isTTY, node: name }).log
}
