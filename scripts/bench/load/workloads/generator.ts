// A process that runs one workload with clients in TypeScript. go/workloads/main.go accepts the same commands.
import { cpuUsage, pid } from 'node:process'
import { serveCommands } from '../commands.ts'
import { natsClient } from '../nats.ts'
import { zooKeeperClient } from '../zookeeper.ts'
import { etcd3Clients } from './etcd3-client.ts'
import { quorateClients } from './quorate-client.ts'
import {
  BASIC_SCENARIOS,
  isBasic,
  SCENARIOS,
  type RunOptions,
  type Scenario,
  type ScenarioName,
  type Setup,
} from './scenarios.ts'

/** A client library and its location. */
export interface Library {
  readonly name: 'quorate' | 'etcd3' | 'nats' | 'zookeeper'
  readonly module: string
}

export interface OpenOptions {
  readonly scenario: ScenarioName
  readonly clients: number
  /** The number of concurrent callers that share each client; 1 by default. */
  readonly callers?: number
  /** The leader comes first. The clients of other stores use only the leader, which saves the cost of forwarding. */
  readonly endpoints: readonly string[]
  /** The Go generator has its own. */
  readonly library?: Library | undefined
}

export interface RunResult {
  readonly latenciesMs: readonly number[]
  readonly seconds: number
  readonly cpuMicros: number
}

let scenario: Scenario

async function setUp<Client>(
  { scenario: name, clients, callers = 1 }: OpenOptions,
  setup: Setup<Client>,
  connect: () => Client | Promise<Client>,
): Promise<Scenario> {
  const shared: Client[] = []
  for (let at = 0; at < clients; at++) shared.push(...Array<Client>(callers).fill(await connect()))
  return setup(shared, await connect(), `${name}-${pid}`)
}

async function scenarioOf(options: OpenOptions): Promise<Scenario> {
  const { scenario: name, endpoints } = options
  const { name: library, module } = options.library!
  const leader = endpoints[0]!
  if (library === 'quorate') return setUp(options, SCENARIOS[name], await quorateClients(module, endpoints))
  if (library === 'etcd3') return setUp(options, SCENARIOS[name], etcd3Clients(module, leader))
  if (!isBasic(name)) throw new Error(`the client of ${library} cannot run the scenario ${name}`)
  const connect = library === 'nats' ? natsClient : zooKeeperClient
  return setUp(options, BASIC_SCENARIOS[name], () => connect(module, leader))
}

const commands = {
  async open(options: OpenOptions): Promise<void> {
    scenario = await scenarioOf(options)
  },

  async run(options: RunOptions): Promise<RunResult> {
    const [before, startMs] = [cpuUsage(), performance.now()]
    const latenciesMs = await scenario.run(options)
    const { user, system } = cpuUsage(before)
    return {
      latenciesMs,
      seconds: (performance.now() - startMs) / 1_000,
      cpuMicros: user + system,
    }
  },

  check: async (): Promise<void> => await scenario.check?.(),
}

export type WorkloadCommands = typeof commands

await serveCommands(commands)
