// A process that hosts a part of a fleet. Each of its clients has default settings, a registration and a mirror.
import type * as Published from '../../../src/client/index.ts'
import { monotonicMs, serveCommands } from './commands.ts'

export interface FleetHostOptions {
  /** The URL of the compiled client. */
  readonly clientModule: string
  readonly endpoints: readonly string[]
  readonly clients: number
  /** The prefix of this host's registrations. */
  readonly registrationPrefix: string
  readonly mirroredPrefix: string
  /** A mirrored key whose value counts its changes, from 0. */
  readonly versionKey: string
}

interface Member {
  readonly mirror: Published.Mirror
  readonly registration: Published.Registration
  /** For each version, the time at which the mirror first had that version or a later one. */
  readonly arrivalsMs: number[]
}

/** Number of clients that start at the same time. */
const STARTING_MAX = 10

/** Problems are expected during a fault. By default, each would print a warning. */
const onProblem = (): void => {}

const members: Member[] = []

async function addMember(Client: typeof Published.Client, options: FleetHostOptions): Promise<void> {
  const client = new Client({ endpoints: options.endpoints })
  const mirror = client.mirror(options.mirroredPrefix, { onProblem, waitForCluster: true })
  const registration = client.keepRegistered(`${options.registrationPrefix}${members.length}`, 'address', { onProblem })
  const arrivalsMs: number[] = []
  members.push({ mirror, registration, arrivalsMs })
  mirror.onChange(({ keyText, entry }) => {
    if (keyText !== options.versionKey) return
    while (arrivalsMs.length <= Number(entry?.text())) arrivalsMs.push(monotonicMs())
  })
  await Promise.all([mirror.ready, registration.ready])
}

const commands = {
  async start(options: FleetHostOptions): Promise<void> {
    const { Client }: typeof Published = await import(options.clientModule)
    const starter = async (): Promise<void> => {
      while (members.length < options.clients) await addMember(Client, options)
    }
    await Promise.all(Array.from({ length: STARTING_MAX }, starter))
  },

  /** Counts the clients that lack this version, or that report a problem with their mirror or their registration. */
  unhealthy: (version: number): number =>
    members.filter(
      ({ mirror, registration, arrivalsMs }) =>
        arrivalsMs.length <= version || !mirror.isCurrent || !registration.isRegistered,
    ).length,

  /** Returns the arrival times of a version, for the mirrors that have it. */
  arrivalsMs: (version: number): number[] => members.flatMap(({ arrivalsMs }) => arrivalsMs[version] ?? []),
}

export type FleetHostCommands = typeof commands

await serveCommands(commands)
