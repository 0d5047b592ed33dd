// The public API of `quorate/testing`.
export { testCluster } from './cluster.ts'
export type { CreatedTestStore, TestCluster, TestStore } from './cluster.ts'
export type { Duration, LostCall, TestClusterOptions, Who } from './cluster-options.ts'
