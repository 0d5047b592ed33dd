// The public API of `quorate/testing`.
export { testCluster } from './cluster.ts'
export type { TestCluster, CreatedTestStore, TestStore } from './cluster.ts'
export type { Duration, LostCall, TestClusterOptions, Who } from './cluster-options.ts'
