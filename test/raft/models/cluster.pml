// The root of the model: one process per node, which takes any enabled step. searches.ts sets these constants:
//
//   NODES, VOTERS   the number of nodes (at most 4), and the set of initial voters
//   TERMS           the highest term
//   WRITES, CHANGES, READS, LOSSES   the most writes, configuration entries, reads and log losses in one run
//   PEER            the node whose match index is followed, or 0 for none
//   BY_TERM         1 to finish each term before the next one begins (README.md)
//   WITHOUT         the rule that a variant removes, or 0

#if NODES > 4 || 1 + WRITES + CHANGES > 10
#error The encoding allows four nodes, and ten entries per term.
#endif

#define ALL ((1 << NODES) - 1)
#define rule(name) (WITHOUT != name)

#include "raft.pml"
#include "election.pml"
#include "membership.pml"
#include "reads.pml"
#include "amnesia.pml"

active [NODES] proctype member() provided (newestTerm > 0) {
  byte choice
  do
  :: checkNextElection() :: elect()
  :: learnTerm() :: propose() :: store() :: advanceCommit()
  :: proposeConfiguration() :: withdraw()
  :: beginRead() :: sendRequest() :: handleRequest() :: openRound() :: respondToRound() :: confirmRound()
  :: finishRead()
  :: restart() :: loseEntries() :: matchLog() :: regainStanding()
  :: recordAccept() :: startProbe() :: recordRejection() :: lowerCommit() :: checkHeartbeat()
  od
}

// Node 0 leads in term 1, and every node holds its committed no-op.
init {
  d_step {
    for (i : 0 .. NODES - 1) { term[i] = 1; log[i] = noOp(1) }
    newestTerm = 1; acknowledged = noOp(1); peerMatch = noOp(1); peerPrev = noOp(1)
    terms[1].leader = only(0); terms[1].conf[0] = VOTERS; terms[1].commit = noOp(1); lastOf(1) = noOp(1)
  }
}
