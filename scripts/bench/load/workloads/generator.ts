// A process that runs one workload with clients in TypeScript. go/workloads/main.go accepts the same commands.
import { cpuUsage, pid } from 'node:process'
import { serveCommands } from '../commands.ts'
import { etcd3Clients } from './etcd3-client.ts'
import { quorateClients } from './quorate-client.ts'
import { SCENARIOS, type RunOptions, type Scenario, type ScenarioName } from './scenarios.ts'

export interface OpenOptions {
  readonly scenario: ScenarioName
  readonly clients: number
  /** The number of concurrent callers that share each client; 1 by default. */
  readonly callers?: number
  /** The leader comes first. etcd's clients use only the leader, which saves etcd the cost of forwarding. */
  readonly endpoints: readonly string[]
  /** The client and its location. The Go generator has its own. */
  readonly library?: { readonly name: 'quorate' | 'etcd3'; readonly module: string } | undefined
}

export interface RunResult {
  readonly latenciesMs: readonly number[]
  readonly seconds: number
  readonly cpuMicros: number
  /** Attempts of transactions; 0 in other workloads. */
  readonly attempts: number
}

let scenario: Scenario

const attempts = (): number => scenario.attempts?.() ?? 0

const commands = {
  async open({ scenario: name, clients, callers = 1, endpoints, library }: OpenOptions): Promise<void> {
    const connect =
      library!.name === 'quorate'
        ? await quorateClients(library!.module, endpoints)
        : etcd3Clients(library!.module, endpoints[0]!)
    const shared = Array.from({ length: clients }, connect).flatMap((client) =>
      Array.from({ length: callers }, () => client),
    )
    scenario = await SCENARIOS[name](shared, connect(), `${name}-${pid}`)
  },

  async run(options: RunOptions): Promise<RunResult> {
    const earlierAttempts = attempts()
    const [before, startMs] = [cpuUsage(), performance.now()]
    const latenciesMs = await scenario.run(options)
    const { user, system } = cpuUsage(before)
    return {
      latenciesMs,
      seconds: (performance.now() - startMs) / 1_000,
      cpuMicros: user + system,
      attempts: attempts() - earlierAttempts,
    }
  },

  check: async (): Promise<readonly number[]> => (await scenario.check?.()) ?? [],
}

export type WorkloadCommands = typeof commands

await serveCommands(commands)
