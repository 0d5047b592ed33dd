// The state and the replication steps that the three features build on. README.md explains the abstractions.
//
// An entry is a number: 20 is the no-op of term 2, and 21 is the entry after it. A log is the number of its last entry.
// If the leader of term 2 was elected with the log 11, the log 21 therefore consists of the entries 10, 11, 20 and 21.
// Comparing two entries of one log compares their indices. Comparing two logs shows which is more up to date.
//
// A set of nodes is a bit mask. In every step, `n` is the node that takes it.
// `rule(name)` is true except in the variant with that name.

mtype = { bothMajorities, ownLogNeedsVoter }

#define ENTRIES (1 + WRITES + CHANGES)

// The leader of one term. Its log outlives it, because its appends may still arrive.
typedef Term {
  byte leader            // the set that contains the leader, empty once it has left office
  byte base              // the last entry before its no-op
  byte last[TERMS + 1]   // the last entry of each term in its log, or 0
  byte conf[ENTRIES]     // the configuration in effect after each entry of this term
  byte holders[ENTRIES]  // the nodes that have acknowledged each entry of this term
  byte commit
}
Term terms[TERMS + 1]

byte term[NODES], log[NODES]  // `log` is the durable log
byte newestTerm, writes
byte acknowledged  // the latest entry that any leader has committed
byte amnesiacs, matched[NODES], reported[NODES], peerMatch, peerPrev  // see amnesia.pml

// Scratch variables and the names of the properties. They are not part of the state.
hidden byte i, e, isAllowed
hidden byte ElectionSafety, LeaderCompleteness, ReadIndex, Electability, ProbeMovesBack, CommitInLog
#define check(property, condition) property = (condition); assert(property)

#define n _pid
#define only(node) (1 << (node))
#define has(set, node) ((set) >> (node) & 1)

#define noOp(t) (10 * (t))
#define lastOf(t) terms[t].last[t]
// `before(x)` is the entry that precedes x, and `holds(l, x)` is true if the log l contains x.
#define before(x) ((x) % 10 > 0 -> (x) - 1 : terms[(x) / 10].base)
#define holds(l, x) ((x) <= (l) && (x) <= terms[(l) / 10].last[(x) / 10])

#define current terms[term[n]]
#define isLeader has(current.leader, n)
#define hasCommitInTerm (current.commit >= noOp(term[n]))

// A configuration has the voters in its low four bits, and the outgoing voters in its high four bits.
#define confAt(x) terms[(x) / 10].conf[(x) % 10]
#define leaderConf current.conf[lastOf(term[n]) % 10]
#define voters(c) ((c) & 15)
#define outgoing(c) ((c) >> 4)

// Code: raft/quorum.ts isVoter hasQuorum quorumIndex voteResult
// The nodes in `extra` count although they are not voters. That set is empty except in variants.
hidden byte size[16] = { 0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4 }
#define isVoter(c, node) has(voters(c) | outgoing(c), node)
#define isMajority(list, set, extra) (2 * size[(set) & ((list) | (extra))] > size[list])
#define isQuorum(c, set, extra) (isMajority(voters(c), set, extra) && \
  (outgoing(c) == 0 || !rule(bothMajorities) || isMajority(outgoing(c), set, extra)))
#define selfWithout(name, node) (rule(name) -> 0 : only(node))

// Code: raft/transitions.ts leaveRole
inline leaveRole(node) {
  if
  :: has(terms[term[node]].leader, node) ->
    terms[term[node]].leader = 0; terms[term[node]].commit = 0
    for (e : 0 .. ENTRIES - 1) { terms[term[node]].holders[e] = 0 }
    if :: term[node] == 1 -> peerMatch = 0; peerPrev = 0 :: else fi
  :: else
  fi
  matched[node] = 0
}

// Code: raft/transitions.ts becomeFollower
inline enterTerm(node, t) {
  leaveRole(node)
  term[node] = t; reported[node] = 0
}

// Code: raft/terms.ts receiveNewTerm
// Every other step handles only messages of the node's current term.
inline learnTerm() {
  d_step { term[n] < newestTerm -> enterTerm(n, term[n] + 1) }
}

// Code: raft/log.ts append
inline append(configuration) {
  lastOf(term[n])++
  leaderConf = configuration
}

// Code: raft/replication.ts propose
inline propose() {
  d_step { isLeader && writes < WRITES -> writes++; e = leaderConf; append(e) }
}

// Code: raft/following.ts handleAppendEntries sendDueAck; raft/log.ts reconcile; raft/durability.ts persisted
// Stores the first entry of the leader that the node lacks, which truncates any conflicting ones. The leader writes its
// own log with the same step, so followers can be ahead of its disk.
inline store() {
  d_step {
    log[n] != lastOf(term[n]) ->
    e = lastOf(term[n])
    do
    :: !holds(log[n], before(e)) -> e = before(e)
    :: else -> break
    od
    log[n] = e
    if
    :: e >= noOp(term[n]) && current.leader != 0 -> current.holders[e % 10] = current.holders[e % 10] | only(n)
    :: else
    fi
  }
}

// Code: raft/acknowledgements.ts handleAppendEntriesResponse maybeCommit
// Counts the replicas of the next entry of the leader's term, in its latest configuration. The node PEER is a replica
// only up to its match index (amnesia.pml).
#define nextCommit (hasCommitInTerm -> current.commit + 1 : noOp(term[n]))
#define replicas(x) (current.holders[(x) % 10] & ~(PEER > 0 && term[n] == 1 && peerMatch < (x) -> only(PEER) : 0))
inline advanceCommit() {
  d_step {
    isLeader && current.commit < lastOf(term[n]) &&
    isQuorum(leaderConf, replicas(nextCommit), selfWithout(ownLogNeedsVoter, n)) ->
    e = nextCommit; current.commit = e
    acknowledged = (e > acknowledged -> e : acknowledged)
    for (i : term[n] + 1 .. newestTerm) { check(LeaderCompleteness, holds(lastOf(i), e)) }
    skip
  }
}
