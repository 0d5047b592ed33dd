// A member of a fleet with Quorate's TypeScript client and its default options.
import type * as Published from '../../../../src/client/index.ts'
import { TTL_SECONDS } from '../workloads/store-client.ts'
import type { MemberOptions, StartMember } from './member.ts'

/** Problems are expected during a fault. By default, each would print a warning. */
const onProblem = (): void => {}

export async function quorateMembers({ module, endpoints, ca, mirroredPrefix }: MemberOptions): Promise<StartMember> {
  const { Client }: typeof Published = await import(module)
  return (key, onPut) => {
    const client = new Client({ endpoints, ...(ca !== undefined && { tls: { ca } }) })
    const mirror = client.mirror(mirroredPrefix, { onProblem, waitForCluster: true })
    const registration = client.keepRegistered(key, 'address', { onProblem, ttlMs: TTL_SECONDS * 1_000 })
    mirror.onChange(({ keyText, entry }) => {
      if (keyText !== undefined && entry !== undefined) onPut(keyText, entry.text())
    })
    return {
      ready: Promise.all([mirror.ready, registration.ready]),
      isHealthy: () => mirror.isCurrent && registration.isRegistered,
    }
  }
}
