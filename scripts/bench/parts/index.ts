// All parts, in the order in which they run.
import { emptyPrefixes } from './empty-prefixes.ts'
import { failover } from './failover.ts'
import { fleet } from './fleet.ts'
import { idle } from './idle.ts'
import { isolation } from './isolation.ts'
import { largeValues } from './large-values.ts'
import { listings } from './listings.ts'
import { oldStore } from './old-store.ts'
import type { Part } from './part.ts'
import { profile } from './profile.ts'
import { requests } from './requests.ts'
import { scaling } from './scaling.ts'
import { sparseWrites } from './sparse-writes.ts'
import { throughput } from './throughput.ts'
import { workloads } from './workloads.ts'

export const PARTS: readonly Part[] = [
  workloads,
  idle,
  sparseWrites,
  failover,
  requests,
  throughput,
  listings,
  oldStore,
  scaling,
  isolation,
  largeValues,
  // The last part of a default run, because it adapts its trials to the time that is left.
  fleet,
  emptyPrefixes,
  profile,
]
