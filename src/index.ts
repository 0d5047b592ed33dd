// The package's public API: the client, and `startNode` for running a node inside an application.
export { startNode } from './server/embed/start.ts'
export type { EmbeddedNode } from './server/embed/embedded-node.ts'
export type { EmbedOptions } from './server/embed/embed-options.ts'
export type { ListeningAddress, RunningNode } from './server/running-node.ts'
export { ConfigError, loadConfig } from './server/config/index.ts'
export type {
  ConfigInput,
  PublicConfig as NodeConfig,
  PublicLoadedConfig as LoadedConfig,
} from './server/config/index.ts'
export { createLogger } from './server/observability/logger.ts'
export * from './client/index.ts'
export { VERSION } from './version.ts'
