// The parameters of a seed: sizes, rates and the enabled kinds of fault. Each seed draws its own (swarm testing),
// because a run without partitions reaches states that a run with many does not. A failure prints all of them.
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { Prng } from '../../../src/lib/prng.ts'
import type { Slowness } from './slow/slowness.ts'

export interface Swarm {
  readonly nodes: number
  readonly clients: number
  readonly keys: number
  /** How long faults are made. Milliseconds of simulated time. */
  readonly safetyMs: number
  /** Faults begin before the cluster has formed. */
  readonly isRoughStart: boolean
  /** Slowness that never ends. Only with `--slow`. */
  readonly slowness?: Slowness
  /** By member index. Only with `--zones`. */
  readonly leaderRanks?: readonly number[]
  readonly network: {
    readonly delayMsMin: number
    readonly delayMsMean: number
    /** Of 1,000 messages. */
    readonly lossPerMille: number
    readonly duplicatePerMille: number
    readonly breakEveryMs: number
    readonly partitionEveryMs: number
    readonly clogEveryMs: number
    readonly allowsOneWay: boolean
    /** Of 1,000 answers to forwarded writes, those that take seconds. */
    readonly lateAnswerPerMille: number
  }
  readonly process: {
    readonly crashEveryMs: number
    readonly restartMsMax: number
    readonly pauseEveryMs: number
    readonly pauseMsMax: number
    /** A process stands still for 1 to 30 seconds. */
    readonly stallEveryMs: number
    /** A leader is cut off with writes under way, until another one leads. */
    readonly deposeEveryMs: number
    readonly massCrashEveryMs: number
    readonly transferEveryMs: number
    readonly wipeEveryMs: number
    /** Clocks run up to this much too fast or too slow. */
    readonly driftPerMille: number
    readonly lateTimerMsMax: number
  }
  readonly disk: {
    readonly writeMsMin: number
    readonly writeMsMean: number
    readonly readMsMax: number
    readonly stallEveryMs: number
    /** Of 10,000 syncs and durable writes. */
    readonly errorPer10000: number
    readonly fullEveryMs: number
    readonly flipEveryMs: number
  }
  readonly node: {
    readonly heartbeatMs: number
    readonly electionTimeoutMs: number
    /** Entries of one append message, and of one write to the log; a larger single one goes alone. */
    readonly appendBytesMax: number
    readonly inflightMessagesMax: number
    readonly retainEntries: number
    readonly retainBytes: number
    /** Every other member keeps so many times as much of its log. */
    readonly retainFactor: number
    readonly segmentBytes: number
    readonly historyRevisions: number
    readonly batchBytes: number
    readonly batchDelayMs: number
    readonly tableBytesMax: number
    readonly cacheBytesMax: number
    /**
     * Of a paused watch's events, and of recent ones that are kept for all: beyond that it lags, or reads the history.
     */
    readonly watcherLagBytesMax: number
    readonly watchWindowRevisionsMax: number
  }
  readonly load: {
    /** Between two operations of one client, on average. */
    readonly thinkMsMean: number
    readonly timeoutMsMin: number
    readonly timeoutMsMax: number
    readonly valueBytesMax: number
    readonly readPercent: number
    readonly conditionPercent: number
    readonly deletePercent: number
    readonly deathPerMille: number
    /** Clients pause together for a while. */
    readonly idlePercent: number
    /** How many of a hundred clients use the client library; the rest call nodes directly. */
    readonly libraryPercent: number
    /** How many of a hundred operations are no write or read of one key. */
    readonly mixedPercent: number
    readonly watchers: number
    /** Readers of ranges and of the past, each with an observer of elections. */
    readonly readers: number
    /** Programs over the client library that hold locks and leases, and watch. */
    readonly programs: number
    /** A while without requests, in the end: longer than anything is remembered. */
    readonly isLong: boolean
  }
  readonly ttls: {
    /** Replaces `KV_LIMITS.memoryTtlMsMax`. A key with a longer TTL gets a timer. */
    readonly memoryMsMax: number
    /** Clients that work only with TTLs (ttl-client.ts). */
    readonly clients: number
    /** The deletion of expired keys is delayed (backlog.ts). */
    readonly backlogEveryMs: number
  }
  readonly upgrade: {
    /** The cluster starts with release 0.13.0 at this cluster version. Undefined: it starts with this release. */
    readonly fromVersion: number | undefined
    /** The cluster starts with this release, but at `UNFINISHED_VERSION`. */
    readonly isUnfinished: boolean
    readonly mode: 'auto' | 'manual'
    /** A member restarts with the other release. */
    readonly changeEveryMs: number
    /** An operator runs `upgrade finish`. */
    readonly finishEveryMs: number
  }
  readonly members: {
    /** The founding members stay for ever. */
    readonly isFixed: boolean
    /** An operator orders something about members. */
    readonly orderEveryMs: number
    /** A machine is added. */
    readonly addEveryMs: number
    /** A member loses its disk, and joins again under its name. */
    readonly rejoinEveryMs: number
    /** A member moves to another machine, or all of them do. */
    readonly moveEveryMs: number
    /** How long a learner must answer before it counts, and a member be silent before its place may be taken. */
    readonly stableMs: number
    readonly lostMs: number
    /** Of 100 orders and joint configurations, those for which voters fail (membership-faults.ts). */
    readonly strikePercent: number
  }
  readonly evidence: {
    /** Nodes are told that a process is gone which lives. */
    readonly falseEveryMs: number
  }
}

/** Never: later than any run ends. */
export const NEVER = 1e12

/** The cluster version of a cluster whose members have all been upgraded from the last release. */
export const UNFINISHED_VERSION = CLUSTER_VERSION_MAX - 1

export const NO_UPGRADE: Swarm['upgrade'] = {
  fromVersion: undefined,
  isUnfinished: false,
  mode: 'manual',
  changeEveryMs: NEVER,
  finishEveryMs: NEVER,
}

/** Machines that there are at the same time, at most. */
export const NAMES_MAX = 7

export interface SwarmChoice {
  readonly nodes?: number | undefined
  readonly safetyMs?: number | undefined
  /** No faults at all. */
  readonly isCalm?: boolean | undefined
  /** Little happens but changes of members, in bad moments. */
  readonly isAboutChanges?: boolean | undefined
  /** A short, dense scenario with clients of the etcd API. */
  readonly isAboutEtcd?: boolean | undefined
  /** Disks, links and apply stay slow for the whole run. */
  readonly isSlow?: boolean | undefined
  /** Members are far apart, and some of them fall behind. */
  readonly isUnequal?: boolean | undefined
  /** Members are in three zones, which fail in several ways. */
  readonly hasZones?: boolean | undefined
  /** A long lease and no clients, so that the nodes save the cluster time. */
  readonly isIdle?: boolean | undefined
  /** Clients start hundreds of calls without waiting for responses. */
  readonly hasBursts?: boolean | undefined
}

export function drawSwarm(prng: Prng, choice: SwarmChoice = {}): Swarm {
  const isCalm = choice.isCalm === true
  const often = (low: number, high: number): number => prng.between(low, high)
  /** In this share of the seeds, each so often; otherwise, or when all is calm, never. */
  const sometimes = (percent: number, low: number, high: number): number => {
    const isOn = prng.chance(percent, 100)
    const everyMs = often(low, high)
    return isOn && !isCalm ? everyMs : NEVER
  }
  const rate = (percent: number, high: number): number => {
    const isOn = prng.chance(percent, 100)
    const value = prng.between(1, high)
    return isOn && !isCalm ? value : 0
  }
  const electionTimeoutMs = prng.between(15, 40) * 10
  const nodes = prng.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7])
  const swarm: Swarm = {
    nodes: choice.nodes ?? nodes,
    clients: prng.pick([1, 2, 3, 4, 6, 8, 12, 16]),
    keys: prng.pick([1, 2, 3, 5, 8, 20]),
    safetyMs: choice.safetyMs ?? prng.between(15_000, 30_000),
    isRoughStart: prng.chance(1, 5) && !isCalm,
    network: {
      delayMsMin: prng.pick([0, 0.1, 1, 5]),
      delayMsMean: prng.pick([0.5, 2, 10, 40]),
      lossPerMille: rate(50, 150),
      duplicatePerMille: rate(50, 200),
      breakEveryMs: sometimes(50, 500, 10_000),
      partitionEveryMs: sometimes(60, 1_500, 10_000),
      clogEveryMs: sometimes(40, 1_000, 8_000),
      allowsOneWay: prng.chance(1, 2),
      lateAnswerPerMille: rate(50, 300),
    },
    process: {
      crashEveryMs: sometimes(75, 1_500, 12_000),
      restartMsMax: prng.pick([500, 2_000, 8_000]),
      pauseEveryMs: sometimes(50, 1_000, 8_000),
      pauseMsMax: prng.pick([50, 300, 1_000, 4_000]),
      stallEveryMs: sometimes(25, 8_000, 40_000),
      deposeEveryMs: sometimes(70, 2_000, 8_000),
      massCrashEveryMs: sometimes(30, 8_000, 30_000),
      transferEveryMs: sometimes(40, 1_000, 8_000),
      wipeEveryMs: sometimes(20, 5_000, 30_000),
      driftPerMille: prng.pick([0, 0, 5, 50]),
      lateTimerMsMax: prng.pick([0, 0, 0, 5, 40]),
    },
    disk: {
      writeMsMin: prng.pick([0.05, 0.1, 1]),
      writeMsMean: prng.pick([0.2, 1, 5, 20]),
      readMsMax: prng.pick([0, 0.5, 5]),
      stallEveryMs: sometimes(40, 2_000, 10_000),
      errorPer10000: rate(30, 20),
      fullEveryMs: sometimes(25, 4_000, 20_000),
      flipEveryMs: sometimes(20, 8_000, 30_000),
    },
    node: {
      heartbeatMs: prng.pick([50, 50, 100]),
      electionTimeoutMs,
      appendBytesMax: prng.pick([1, 300, 2_000, 1_048_576]),
      inflightMessagesMax: prng.pick([1, 4, 64, 512]),
      retainEntries: prng.pick([4, 4, 4, 16, 64, 1_000]),
      retainBytes: prng.pick([1_000, 1_000, 4_000, 16_000, 100_000]),
      retainFactor: prng.pick([1, 10, 100]),
      segmentBytes: prng.pick([8, 16, 32, 64]) * 1_024,
      historyRevisions: prng.pick([10, 50, 300, 100_000]),
      batchBytes: prng.pick([256, 2_000, 20_000]),
      batchDelayMs: prng.pick([5, 30, 100]),
      tableBytesMax: prng.pick([2_000, 20_000, 1_000_000]),
      cacheBytesMax: prng.pick([0, 2_000, 1_000_000]),
      watcherLagBytesMax: prng.pick([100, 1_000, 10_000, 1_048_576]),
      watchWindowRevisionsMax: prng.pick([1, 8, 4_096]),
    },
    load: {
      thinkMsMean: prng.pick([20, 80, 300]),
      timeoutMsMin: prng.pick([20, 200, 1_000]),
      timeoutMsMax: prng.pick([1_000, 3_000, 5_000]),
      valueBytesMax: prng.pick([0, 0, 20, 20, 200, 200, 2_000, 6_000]),
      readPercent: prng.pick([10, 40, 70]),
      conditionPercent: prng.pick([0, 20, 60]),
      deletePercent: prng.pick([0, 10, 30]),
      deathPerMille: rate(40, 20),
      idlePercent: prng.pick([0, 0, 20, 60]),
      libraryPercent: prng.pick([0, 50, 100]),
      mixedPercent: prng.pick([0, 10, 30]),
      watchers: prng.pick([0, 1, 3]),
      readers: prng.pick([0, 1, 2]),
      programs: prng.pick([0, 0, 1, 2]),
      isLong: prng.chance(1, 50),
    },
    evidence: {
      falseEveryMs: sometimes(40, 300, 5_000),
    },
    members: drawMembers(prng, isCalm),
    upgrade: prng.chance(1, 4) && !isCalm ? drawUpgrade(prng) : NO_UPGRADE,
    ttls: drawTtls(prng, isCalm),
  }
  // Timers that are overdue at the old version must be gone as soon as the version is raised.
  if (swarm.ttls.clients === 0 || swarm.upgrade !== NO_UPGRADE || isCalm || prng.chance(1, 2)) return swarm
  return { ...swarm, upgrade: { ...NO_UPGRADE, isUnfinished: true } }
}

/** A cluster of the current release that forms before the faults begin, and whose members never change. */
export const withFixedMembers = (swarm: Swarm, nodes: number): Swarm => ({
  ...swarm,
  nodes,
  isRoughStart: false,
  members: { ...swarm.members, isFixed: true, moveEveryMs: NEVER },
  upgrade: NO_UPGRADE,
})

function drawMembers(prng: Prng, isCalm: boolean): Swarm['members'] {
  const isFixed = prng.chance(1, 3) || isCalm
  const sometimes = (percent: number, low: number, high: number): number => {
    const isOn = prng.chance(percent, 100)
    const everyMs = prng.between(low, high)
    return isOn && !isFixed ? everyMs : NEVER
  }
  return {
    isFixed,
    orderEveryMs: sometimes(80, 500, 4_000),
    addEveryMs: sometimes(90, 500, 5_000),
    rejoinEveryMs: sometimes(50, 2_000, 10_000),
    moveEveryMs: sometimes(40, 3_000, 12_000),
    stableMs: prng.pick([100, 300, 1_000]),
    lostMs: prng.pick([500, 1_000, 4_000]),
    strikePercent: 0,
  }
}

function drawUpgrade(prng: Prng): Swarm['upgrade'] {
  return {
    fromVersion: prng.between(1, CLUSTER_VERSION_MIN - 1),
    isUnfinished: false,
    mode: prng.chance(1, 4) ? 'auto' : 'manual',
    // With the longest intervals, the first member may be upgraded only after the cluster is healed.
    changeEveryMs: prng.pick([2_000, 5_000, 10_000, 30_000]),
    finishEveryMs: prng.chance(1, 4) ? prng.between(300, 2_000) : NEVER,
  }
}

/** With the real threshold, all TTLs of the usual clients stay in memory. */
function drawTtls(prng: Prng, isCalm: boolean): Swarm['ttls'] {
  const memoryMsMax = prng.pick([200, 1_000])
  const clients = prng.pick([1, 0, 0, 2])
  const backlogEveryMs = clients === 0 || isCalm ? NEVER : prng.pick([500, 1_000, 4_000, NEVER])
  return { memoryMsMax: clients === 0 ? KV_LIMITS.memoryTtlMsMax : memoryMsMax, clients, backlogEveryMs }
}
