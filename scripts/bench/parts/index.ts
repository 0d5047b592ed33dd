// All parts, in the order in which they run.
import { diskBytes } from './disk-bytes.ts'
import { etcdctlCheck } from './etcdctl-check.ts'
import { failover } from './failover.ts'
import { growth } from './growth.ts'
import { keys } from './keys.ts'
import { largeValues } from './large-values.ts'
import { latency } from './latency.ts'
import { listings } from './listings.ts'
import { otherStores } from './other-stores.ts'
import type { Part } from './part.ts'
import { profile } from './profile.ts'
import { requests } from './requests.ts'
import { scaling } from './scaling.ts'
import { throughput } from './throughput.ts'
import { tls } from './tls.ts'
import { ycsb } from './ycsb.ts'

export const PARTS: readonly Part[] = [
  scaling,
  requests,
  ycsb,
  throughput,
  failover,
  listings,
  largeValues,
  otherStores,
  diskBytes,
  etcdctlCheck,
  keys,
  growth,
  latency,
  tls,
  profile,
]
