// Observes a cluster and checks the five properties of thesis figure 3.2 and their consequences, one per function. Any
// violation is a bug in the core, whatever the schedule.
import type { ConfState, LogEntry, Message, NodeId, RaftNode, Ready } from '../../../src/raft/index.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import type { Cluster, Observer, TestNode } from './cluster.ts'

interface Seen {
  readonly prevTerm: number | undefined
  readonly text: string
}

export class Safety implements Observer {
  readonly #cluster: Cluster
  readonly #leaders = new Map<number, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  readonly #entries = new Map<string, Seen>()
  /** The entries applied on any node, by index. */
  readonly committed: LogEntry[] = []
  readonly #leaderLogs = new Map<NodeId, { term: number; lastIndex: number; firstTerm: number }>()
  readonly #readFloors = new Map<string, number>()
  readonly #terms = new Map<NodeId, number>()
  /** The configurations that leaders used for quorums, with the indices of their entries. */
  readonly #counted = new Map<ConfState, number>()
  confirmedReadCount = 0
  snapshotCount = 0
  truncationCount = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    cluster.observers.push(this)
  }

  /** Runs all checks that apply between two inputs. */
  check(): void {
    for (const node of this.#cluster.nodes.values()) {
      if (node.raft === undefined) continue
      this.#electionSafety(node.raft)
      this.#leaderAppendOnly(node.raft)
      this.#termsGrow(node.raft)
      this.#latestConfigurationCounts(node, node.raft)
    }
  }

  ready(node: TestNode, ready: Ready): void {
    for (const message of ready.messages) {
      this.#oneVote(message)
      this.#askedDurably(message)
      this.#acknowledgedTruly(message)
    }
    if (ready.write !== undefined) this.#noteWrite(node, ready.write.entries)
    if (ready.write?.snapshot !== undefined) this.snapshotCount++
    if (node.raft?.isLeader === true) {
      this.#counted.set(node.raft.confState, node.raft.configurationIndex)
      this.#leaderCompleteness(node, node.raft)
    }
    for (const entry of ready.committed) this.#stateMachineSafety(node, entry)
    for (const read of ready.confirmedReads) {
      this.confirmedReadCount++
      const floor = this.#readFloors.get(`${node.id}/${node.boot}/${read.id}`)
      if (floor === undefined) throw new Error(`${node.id} was given read ${read.id}, which it never asked for`)
      if (read.index < floor) {
        throw new Error(`stale read: ${node.id} may read at ${read.index}, but ${floor} was committed before it asked`)
      }
    }
  }

  /** A read that starts now must see everything that any node has applied. */
  readBegins(node: TestNode, id: number): void {
    this.#readFloors.set(`${node.id}/${node.boot}/${id}`, this.committed.length)
  }

  /** There is at most one leader per term. */
  #electionSafety(raft: RaftNode): void {
    if (!raft.isLeader) return
    const known = this.#leaders.get(raft.term) ?? raft.id
    if (known !== raft.id) throw new Error(`two leaders in term ${raft.term}: ${known} and ${raft.id}`)
    this.#leaders.set(raft.term, raft.id)
  }

  /** A leader never overwrites or deletes its own entries. */
  #leaderAppendOnly(raft: RaftNode): void {
    if (!raft.isLeader) {
      this.#leaderLogs.delete(raft.id)
      return
    }
    const before = this.#leaderLogs.get(raft.id)
    if (before?.term === raft.term) {
      if (raft.lastIndex < before.lastIndex) throw new Error(`the leader ${raft.id} lost entries of its log`)
      const lastTerm = raft.termAt(before.lastIndex)
      if (lastTerm !== undefined && lastTerm !== before.firstTerm)
        throw new Error(`the leader ${raft.id} replaced an entry`)
    }
    this.#leaderLogs.set(raft.id, { term: raft.term, lastIndex: raft.lastIndex, firstTerm: raft.lastEntryId.term })
  }

  /** Two logs with an entry of the same index and term agree in it and in all before it. */
  #logMatching(id: NodeId, entry: LogEntry, prevTerm: number | undefined): void {
    const key = `${entry.index}@${entry.term}`
    const text = `${entry.kind}/${Buffer.from(entry.data).toString()}`
    const seen = this.#entries.get(key)
    if (seen === undefined) {
      this.#entries.set(key, { prevTerm, text })
      return
    }
    if (seen.text !== text) throw new Error(`${id}: entry ${key} is ${text}, elsewhere ${seen.text}`)
    if (seen.prevTerm !== undefined && prevTerm !== undefined && seen.prevTerm !== prevTerm) {
      throw new Error(`${id}: entry ${key} follows term ${prevTerm}, elsewhere term ${seen.prevTerm}`)
    }
  }

  /** A leader has every entry that was committed in an earlier term. */
  #leaderCompleteness(node: TestNode, raft: RaftNode): void {
    if (this.#leaders.get(raft.term) === raft.id) return
    this.#leaders.set(raft.term, this.#leaders.get(raft.term) ?? raft.id)
    for (const entry of this.committed) {
      const term = raft.termAt(entry.index) ?? node.disk.termAt(entry.index)
      const isCompacted = entry.index <= node.disk.base.index
      if (!isCompacted && entry.term < raft.term && term !== entry.term) {
        throw new Error(`leader ${raft.id} of term ${raft.term} lacks committed entry ${entry.index}@${entry.term}`)
      }
    }
  }

  /** No two state machines apply different entries at one index, and applied entries are durable on a quorum. */
  #stateMachineSafety(node: TestNode, entry: LogEntry): void {
    const known = this.committed[entry.index - 1]
    if (known === undefined) {
      if (this.committed.length !== entry.index - 1) throw new Error(`${node.id} applies ${entry.index} out of order`)
      this.committed.push(entry)
      this.#durableOnQuorum(node, entry)
    } else if (known.term !== entry.term || Buffer.compare(known.data, entry.data) !== 0) {
      throw new Error(`${node.id} applies ${entry.index}@${entry.term}, elsewhere ${entry.index}@${known.term}`)
    }
    const before = node.applied.at(-1)
    if (before !== undefined && before.index >= entry.index) throw new Error(`${node.id} applies ${entry.index} twice`)
  }

  #durableOnQuorum(node: TestNode, entry: LogEntry): void {
    const isHeld = (id: NodeId): boolean => {
      const { disk } = this.#cluster.node(id)
      return disk.base.index >= entry.index || disk.termAt(entry.index) === entry.term
    }
    // The leader used the latest configuration in its log, which this node may not have.
    const later = [...this.#counted].filter(([, index]) => index > entry.index).map(([confState]) => confState)
    if ([node.disk.confStateAt(entry.index), ...later].some((confState) => hasQuorum(confState, isHeld))) return
    throw new Error(`${node.id} applies ${entry.index}@${entry.term}, which no quorum has on disk`)
  }

  /**
   * The latest configuration in the log is in effect, committed or not (§4.1). Checked whenever the whole log is
   * durable.
   */
  #latestConfigurationCounts({ id, disk, write }: TestNode, raft: RaftNode): void {
    const { last } = disk
    if (write !== undefined || raft.lastIndex !== last.index || raft.lastEntryId.term !== last.term) return
    const expected = describeConfState(disk.confStateAt(last.index))
    const counted = describeConfState(raft.confState)
    if (counted !== expected)
      throw new Error(`${id} counts ${counted}, the latest configuration in its log is ${expected}`)
  }

  /** A node votes once per term, even across restarts. */
  #oneVote(message: Message): void {
    if (message.type !== 'request-vote-response' || !message.isGranted) return
    const key = `${message.from}/${message.term}`
    const known = this.#votes.get(key) ?? message.to
    if (known !== message.to)
      throw new Error(`${message.from} voted for ${known} and ${message.to} in term ${message.term}`)
    this.#votes.set(key, message.to)
    const { hardState } = this.#cluster.node(message.from).disk
    if (hardState.term !== message.term || hardState.votedFor !== message.to) {
      throw new Error(`${message.from} granted a vote in term ${message.term} that is not on its disk`)
    }
  }

  /** A candidate that forgot its vote in a crash could vote for another in the same term. */
  #askedDurably(message: Message): void {
    if (message.type !== 'request-vote') return
    const { hardState } = this.#cluster.node(message.from).disk
    if (hardState.term === message.term && hardState.votedFor === message.from) return
    throw new Error(`${message.from} asks for votes in term ${message.term}, and its own vote is not on its disk`)
  }

  /** Acknowledged entries are on disk and match the log of the leader that receives the acknowledgement. */
  #acknowledgedTruly(message: Message): void {
    if (message.type !== 'append-entries-response' || message.result.kind !== 'accepted') return
    const { from, to, term, result } = message
    const { disk } = this.#cluster.node(from)
    const { matchIndex } = result
    if (disk.hardState.term < term) throw new Error(`${from} acknowledges in term ${term}, its disk does not know it`)
    if (matchIndex > disk.last.index) throw new Error(`${from} acknowledges ${matchIndex}, it has ${disk.last.index}`)
    const { raft } = this.#cluster.node(to)
    if (raft?.isLeader !== true || raft.term !== term) return
    const [own, leaders] = [disk.termAt(matchIndex), raft.termAt(matchIndex)]
    if (own === undefined || leaders === undefined || own === leaders) return
    throw new Error(`${from} acknowledges entry ${matchIndex} of term ${own}, its leader ${to} has term ${leaders}`)
  }

  #termsGrow(raft: RaftNode): void {
    const { hardState } = this.#cluster.node(raft.id).disk
    if (hardState.term < (this.#terms.get(raft.id) ?? 0)) throw new Error(`${raft.id}: the term on disk fell`)
    this.#terms.set(raft.id, hardState.term)
  }

  #noteWrite(node: TestNode, entries: readonly LogEntry[]): void {
    const first = entries[0]
    if (first === undefined) return
    if (first.index <= node.disk.last.index) this.truncationCount++
    let prevTerm = node.raft?.termAt(first.index - 1)
    for (const entry of entries) {
      this.#logMatching(node.id, entry, prevTerm)
      prevTerm = entry.term
    }
  }
}

/** Formats as `n1 n2 n3 outgoing=n1,n2 learners=n4 next=n2`, omitting empty lists. */
export function describeConfState({ voters, votersOutgoing, learners, learnersNext }: ConfState): string {
  const lists = { outgoing: votersOutgoing, learners, next: learnersNext }
  const parts = Object.entries(lists).flatMap(([name, ids]) => (ids.length === 0 ? [] : [`${name}=${ids.join()}`]))
  return [...voters, ...parts].join(' ')
}
