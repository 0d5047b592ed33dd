// Resizes the running cluster of `quorate dev` to the requested number of nodes. It issues explicit membership
// commands, so that the change takes only seconds.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../lib/errors.ts'
import type { ClusterStatus } from '../../api/json/status.ts'
import { Client } from '../../client/client.ts'
import type { CallOptions } from '../../client/options/options.ts'
import { retireDirectory } from '../../storage/directory-state.ts'
import type { DevNode } from './dev-plan.ts'
import type { DevSupervisor } from './dev-supervisor.ts'

const RETRY_MS = 200
/** The reason for a delay is reported only after this long. */
const QUIET_MS = 10_000
const REQUEST_TIMEOUT_MS = 5_000

export interface DevCluster {
  readonly nodes: readonly DevNode[]
  readonly dataDir: string
  readonly supervisor: Pick<DevSupervisor, 'start' | 'isActive'>
  /** Aborted when `quorate dev` exits. */
  readonly signal: AbortSignal
  /** Called once for each distinct reason for a delay. */
  readonly onWait: (reason: string) => void
}

/** Resolves with a description of each change. */
export async function changeMembers(cluster: DevCluster): Promise<readonly string[]> {
  const { nodes } = cluster
  const joining = nodes.filter(({ membership }) => membership === 'joins')
  const leaving = nodes.filter(({ membership }) => membership === 'leaves')
  const changes: string[] = []
  if (joining.length > 0) changes.push(await withClient(cluster, 'joins', (members) => add(cluster, members, joining)))
  if (leaving.length > 0)
    changes.push(await withClient(cluster, 'leaves', (members) => remove(cluster, members, leaving)))
  return changes
}

/**
 * Contacts only the nodes that run both before and after the change. The token comes from the same variables as for
 * other commands, and must be an admin token if authentication is enabled.
 */
async function withClient<T>(
  cluster: DevCluster,
  excluded: DevNode['membership'],
  use: (members: MembershipClient) => Promise<T>,
): Promise<T> {
  const endpoints = cluster.nodes.filter(({ membership }) => membership !== excluded).map(({ url }) => url)
  const { QUORATE_TOKEN_FILE: tokenFile = '', QUORATE_TOKEN: token = '' } = process.env
  const credentials = tokenFile === '' ? { token: token.trim() || undefined } : { tokenFile }
  const client = new Client({ endpoints, followAdvertised: false, timeoutMs: REQUEST_TIMEOUT_MS, ...credentials })
  try {
    return await use(new MembershipClient(cluster, client))
  } finally {
    await client.close()
  }
}

async function add({ supervisor }: DevCluster, members: MembershipClient, nodes: readonly DevNode[]): Promise<string> {
  const names = nodes.map(({ name }) => name)
  const { members: known } = await members.status()
  for (const name of names)
    if (known.some((member) => member.name === name))
      await members.change((client, options) => client.replaceMember(name, options))
  supervisor.start(nodes)
  const { voters, standbys } = await members.caughtUp(names)
  if (voters.length > 0) await members.change((client, options) => client.promoteMembers(voters, options))
  const joined = `${list(names)} joined the cluster.`
  const [standby] = standbys
  return standby === undefined
    ? joined
    : `${joined} ${standby} is a standby, because one more voter would not increase the number of failures that the cluster tolerates.`
}

async function remove(
  { supervisor, dataDir, signal }: DevCluster,
  members: MembershipClient,
  nodes: readonly DevNode[],
): Promise<string> {
  const names = nodes.map(({ name }) => name)
  // Repeat the removal while any of these nodes is running, because a node may have been joining during the previous
  // attempt.
  while (names.some((name) => supervisor.isActive(name))) {
    await members.change((client, options) => client.removeMembers(names, options))
    await sleep(RETRY_MS, undefined, { signal })
  }
  const directories = await Promise.all(names.map((name) => retireDirectory(join(dataDir, name))))
  return `${list(names)} left the cluster. The old data is kept in ${list(directories)}.`
}

const list = (items: readonly string[]): string =>
  items.length === 1 ? items[0]! : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`

/** Calls the membership API. Requests are retried until they succeed, because the cluster may still be starting. */
class MembershipClient {
  readonly #cluster: DevCluster
  readonly #client: Client

  constructor(cluster: DevCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  change(request: (client: Client, options: CallOptions) => Promise<unknown>): Promise<unknown> {
    return this.#retry(() => request(this.#client, { signal: this.#cluster.signal }))
  }

  /** Resolves with the leader's view of the cluster. */
  status(): Promise<ClusterStatus> {
    return this.#retry(async () => {
      const status = await this.#client.cluster({ signal: this.#cluster.signal })
      if (status.tolerance === null)
        throw new Error('the cluster has no leader: a majority of its voters must be running')
      return status
    })
  }

  /**
   * Waits until the named nodes have caught up, and returns the learners to promote so that the number of voters stays
   * odd.
   */
  caughtUp(
    names: readonly string[],
  ): Promise<{ readonly voters: readonly string[]; readonly standbys: readonly string[] }> {
    return this.#retry(async () => {
      const { members } = await this.status()
      const missing = names.find((name) => !members.some((member) => member.name === name && member.reachable === true))
      if (missing !== undefined) throw new Error(`${missing} has not joined yet`)
      const learners = members.filter(({ kind }) => kind === 'learner')
      const lagging = learners.find(({ lagEntries }) => lagEntries !== 0)
      if (lagging !== undefined) throw new Error(`${lagging.name} has not caught up yet`)
      // Exclude lost members, which have the same name as their replacement.
      const staying = members.filter(({ kind, name }) => kind === 'voter' && !names.includes(name))
      const count = learners.length - ((staying.length + learners.length + 1) % 2)
      const ready = learners.map(({ name }) => name).sort()
      return { voters: ready.slice(0, count), standbys: ready.slice(count) }
    })
  }

  async #retry<T>(attempt: () => Promise<T>): Promise<T> {
    const { signal, onWait } = this.#cluster
    const quietUntilMs = performance.now() + QUIET_MS
    const reported = new Set<string>()
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        signal.throwIfAborted()
        const reason = messageOf(error)
        if (!reported.has(reason) && performance.now() > quietUntilMs) {
          reported.add(reason)
          onWait(reason)
        }
      }
      await sleep(RETRY_MS, undefined, { signal })
    }
  }
}
