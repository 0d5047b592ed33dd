// All parts, in the order in which they run.
import { failover } from './failover.ts'
import { fleet } from './fleet.ts'
import { idle } from './idle.ts'
import { isolation } from './isolation.ts'
import { listings } from './listings.ts'
import { oldStore } from './old-store.ts'
import type { Part } from './part.ts'
import { profile } from './profile.ts'
import { requests } from './requests.ts'
import { scaling } from './scaling.ts'
import { sparseWrites } from './sparse-writes.ts'
import { workloads } from './workloads.ts'

export const PARTS: readonly Part[] = [
  workloads,
  idle,
  sparseWrites,
  failover,
  requests,
  listings,
  oldStore,
  isolation,
  scaling,
  fleet,
  profile,
]
