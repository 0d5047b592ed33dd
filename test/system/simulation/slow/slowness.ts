// The parameters of `--slow`: disks, links and apply that stay slow for the whole run, within the limits that
// docs/reference/guarantees.md promises to tolerate. Nodes run with the default timing settings.
import { WIRE_LIMITS } from '../../../../src/api/limits.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import { LIMITS } from '../../../../src/node/limits.ts'
import { NEVER, withFixedMembers, type Swarm } from '../swarm.ts'

const MiB = 1024 * 1024

export interface SlowMachine {
  /** Each sync takes between `syncMsMin` and `syncMsMax`. */
  readonly syncMsMin: number
  readonly syncMsMax: number
  readonly readMs: number
  /** The time to apply one entry. */
  readonly applyMs: number
  /** Two machines are as far apart as the larger of their round-trip times. */
  readonly roundTripMs: number
  /** The bandwidth of its outgoing links, in Mbit/s. */
  readonly megabits: number
}

export interface Slowness {
  /** By member index. */
  readonly machines: readonly SlowMachine[]
  /** Whether a machine's peers share its bandwidth. Otherwise each link has all of it. */
  readonly isUplinkShared: boolean
  /** How long a packet waits at a saturated link. */
  readonly queueMs: number
  /** The sizes of large values that are written at the same time. */
  readonly largeValues: readonly number[]
  /** Otherwise appends use the Raft connection, as they do with a peer of release 0.5.0. */
  readonly hasAppendConnections: boolean
}

function drawSlowness(prng: Prng, nodes: number): Slowness {
  /** Selects no machine, about half of them, or all. */
  const selection = (): (() => boolean) => {
    const percent = prng.pick([0, 50, 50, 100])
    return () => prng.chance(percent, 100)
  }
  /** The worst value is as likely as all others together. */
  const upTo = (best: number, worst: number): number =>
    prng.chance(1, 2) ? worst : prng.between(Math.min(best, worst), Math.max(best, worst))
  const [syncs, reads, applies, delays, links] = [selection(), selection(), selection(), selection(), selection()]
  const machines = Array.from({ length: nodes }, (): SlowMachine => {
    const syncMsMax = syncs() ? upTo(50, 1_000) : 1
    return {
      syncMsMin: prng.chance(2, 3) ? syncMsMax : 0,
      syncMsMax,
      readMs: reads() ? upTo(1, 20) : 0,
      applyMs: applies() ? upTo(1, 20) : 0,
      roundTripMs: delays() ? upTo(10, 150) : 1,
      megabits: links() ? upTo(50, 10) : 1_000,
    }
  })
  return {
    machines,
    isUplinkShared: prng.chance(1, 2),
    queueMs: prng.pick([20, 50, 200]),
    largeValues: Array.from({ length: prng.between(1, 3) }, () => prng.between(700_000, 1_400_000)),
    hasAppendConnections: prng.chance(3, 4),
  }
}

export function slowScenario(swarm: Swarm, prng: Prng, nodes: number = prng.pick([3, 3, 3, 5])): Swarm {
  const { network, process, disk, node, load } = swarm
  return {
    ...withFixedMembers(swarm, nodes),
    slowness: drawSlowness(prng, nodes),
    clients: prng.between(1, 3),
    safetyMs: prng.between(8_000, 16_000),
    network: { ...network, delayMsMin: 0, delayMsMean: prng.pick([0.5, 2]) },
    process: { ...process, stallEveryMs: NEVER },
    disk: { ...disk, writeMsMin: 0.05, writeMsMean: prng.pick([0.2, 1]), readMsMax: 0 },
    node: {
      ...node,
      heartbeatMs: 50,
      electionTimeoutMs: 300,
      appendBytesMax: LIMITS.appendBytesMax,
      inflightMessagesMax: LIMITS.inflightAppendsMax,
      // A short log makes a node that was down need a snapshot.
      retainEntries: prng.pick([50, 100_000]),
      retainBytes: 64 * MiB,
      // A value that exceeds a segment would cost more syncs than it does with the default size.
      segmentBytes: 8 * MiB,
      batchBytes: 4 * MiB,
      batchDelayMs: 300,
      tableBytesMax: 32 * MiB,
      watcherLagBytesMax: LIMITS.watcherLagBytesMax,
    },
    load: {
      ...load,
      thinkMsMean: 300,
      timeoutMsMin: WIRE_LIMITS.timeoutMsDefault,
      timeoutMsMax: WIRE_LIMITS.timeoutMsDefault,
      valueBytesMax: 200,
      programs: Math.min(load.programs, 1),
      isLong: false,
    },
  }
}
