// All parts, in the order in which they run.
import { diskBytes } from './disk-bytes.ts'
import { etcdctlCheck } from './etcdctl-check.ts'
import { failover } from './failover.ts'
import { goClient } from './go-client.ts'
import { growth } from './growth.ts'
import { keys } from './keys.ts'
import { latency } from './latency.ts'
import { listings } from './listings.ts'
import type { Part } from './part.ts'
import { profile } from './profile.ts'
import { throughput } from './throughput.ts'
import { tls } from './tls.ts'

export const PARTS: readonly Part[] = [
  throughput,
  diskBytes,
  etcdctlCheck,
  failover,
  keys,
  growth,
  listings,
  latency,
  tls,
  goClient,
  profile,
]
