// The public API of `quorate/testing`.
export { testCluster } from './cluster.ts'
export type { TestCluster, TestStore } from './cluster.ts'
export type { Duration, TestClusterOptions, Who } from './cluster-options.ts'
