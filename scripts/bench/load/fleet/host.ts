// A process that hosts a part of a fleet, and records when each of its clients receives a change.
import { monotonicMs, serveCommands } from '../commands.ts'
import type { Dialect } from '../requests.ts'
import { etcd3Members } from './etcd3-member.ts'
import { pinKeyExchange } from './key-exchange.ts'
import type { FleetMember, MemberOptions, StartMember } from './member.ts'
import { quorateMembers } from './quorate-member.ts'

export interface FleetHostOptions extends MemberOptions {
  readonly dialect: Dialect
  readonly clients: number
  /** The prefix of this host's registrations. */
  readonly registrationPrefix: string
  /** A mirrored key whose value counts its changes, from 0. */
  readonly versionKey: string
}

interface Hosted {
  readonly member: FleetMember
  /** For each version, the time at which the mirror first had that version or a later one. */
  readonly arrivalsMs: number[]
}

/** Number of clients that start at the same time. */
const STARTING_MAX = 10

const hosted: Hosted[] = []
const handshakes = pinKeyExchange()

async function addMember(start: StartMember, { registrationPrefix, versionKey }: FleetHostOptions): Promise<void> {
  const arrivalsMs: number[] = []
  const member = start(`${registrationPrefix}${hosted.length}`, (key, value) => {
    if (key !== versionKey) return
    while (arrivalsMs.length <= Number(value)) arrivalsMs.push(monotonicMs())
  })
  hosted.push({ member, arrivalsMs })
  await member.ready
}

const commands = {
  /** Returns the TLS groups that the clients have negotiated. */
  async start(options: FleetHostOptions): Promise<string[]> {
    const start = options.dialect === 'etcd' ? etcd3Members(options) : await quorateMembers(options)
    const starter = async (): Promise<void> => {
      while (hosted.length < options.clients) await addMember(start, options)
    }
    await Promise.all(Array.from({ length: STARTING_MAX }, starter))
    return [...handshakes.groups]
  },

  /** Counts the clients that lack this version, or that report a problem with their mirror or their registration. */
  unhealthy: (version: number): number =>
    hosted.filter(({ member, arrivalsMs }) => arrivalsMs.length <= version || !member.isHealthy()).length,

  /** Counts the TLS handshakes that the clients completed in this period. */
  handshakes: ({ fromMs, toMs }: Readonly<Record<'fromMs' | 'toMs', number>>): number =>
    handshakes.timesMs.filter((atMs) => atMs >= fromMs && atMs <= toMs).length,

  /** Returns the arrival times of a version, for the mirrors that have it. */
  arrivalsMs: (version: number): number[] => hosted.flatMap(({ arrivalsMs }) => arrivalsMs[version] ?? []),
}

export type FleetHostCommands = typeof commands

await serveCommands(commands)
