// Restarts, logs that lose acknowledged entries, and a match index that decreases.

mtype = { amnesiaSurvivesRestart, termSurvivesLoss, reportIsLastIndex, reportIsFresh }
mtype = { matchDecreases, commitNeverDecreases, heartbeatNeedsMatch }

byte losses

// Code: node/driver/recovery.ts recover; transport/raft-sender.ts send
// Every message that reaches this process is newer than all appends that reached earlier ones. A leader of the
// node's term therefore reports at least the last entry that the node has acknowledged, and a later one its no-op.
inline startProcess(received) {
  leaveRole(n)
  forgetReads()
  if
  :: has(amnesiacs, n) && rule(reportIsFresh) && received / 10 == term[n] ->
    e = (rule(reportIsLastIndex) || received < acknowledged -> received : acknowledged)
    reported[n] = (e > reported[n] -> e : reported[n])
  :: else
  fi
}

// Code: node/quorate-node.ts open
// For all other nodes, a restart only ends a role, which enables nothing.
inline restart() {
  d_step {
    has(amnesiacs, n) || reader == n && readId > 0 && reads < READS ->
    if :: !rule(amnesiaSurvivesRestart) -> amnesiacs = amnesiacs & ~only(n) :: else fi
    startProcess(log[n])
  }
}

// Code: node/driver/recovery.ts recover; storage/wal/open-raft-log.ts reconcile
// The log restarts at the last applied entry, which may be any committed one. The vote file preserves the term.
inline loseEntries() {
  atomic {
    losses < LOSSES ->
    choice = log[n]
    do
    :: log[n] > noOp(1) -> log[n] = before(log[n])
    :: holds(acknowledged, log[n]) -> break
    od
    d_step {
      losses++; amnesiacs = amnesiacs | only(n)
      if :: !rule(termSurvivesLoss) -> enterTerm(n, log[n] / 10) :: else fi
      startProcess(choice); choice = 0
    }
  }
}

// Code: raft/following.ts handleAppendEntries acknowledge
// An append proves that the logs match. The step assumes the longest match, which permits the most.
inline matchLog() {
  d_step {
    has(amnesiacs, n) ->
    matched[n] = log[n]
    do
    :: !holds(lastOf(term[n]), matched[n]) -> matched[n] = before(matched[n])
    :: else -> break
    od
    skip
  }
}

// Code: raft/following.ts regainStanding; node/driver/node-driver.ts #clearAmnesia
inline regainStanding() {
  d_step {
    has(amnesiacs, n) && matched[n] >= noOp(term[n]) && matched[n] >= reported[n] ->
    amnesiacs = amnesiacs & ~only(n); matched[n] = 0; reported[n] = 0
  }
}

// The remaining steps follow the progress of the node PEER on the leader of term 1, if the search names such a node.
// `peerMatch` is its match index, and `peerPrev` the entry before its next index.
#define tracksPeer (PEER > 0 && isLeader && term[n] == 1)

// Code: raft/progress.ts recordAccept
// Any acknowledgement may arrive late, even one for an entry that the peer has lost since.
inline recordAccept() {
  d_step {
    tracksPeer && peerMatch < lastOf(1) && has(current.holders[peerMatch % 10 + 1], PEER) ->
    peerMatch++; peerPrev = peerMatch
  }
}

// Code: raft/progress.ts becomeProbe; raft/replication.ts reportUnreachable reportSnapshot
inline startProbe() {
  atomic { tracksPeer -> if :: peerPrev = peerMatch :: peerPrev = lastOf(1) fi }
}

// Code: raft/progress.ts recordRejection
// A rejection may be a late duplicate, so one can arrive at any time. A longer hint equals several of these steps.
inline recordRejection() {
  d_step {
    tracksPeer && peerPrev > noOp(1) ->
    e = peerPrev
    if :: e == peerMatch && rule(matchDecreases) -> peerMatch = before(e) :: else fi
    peerPrev = (before(e) > peerMatch -> before(e) : peerMatch)
    check(ProbeMovesBack, holds(log[PEER], e) || peerPrev < e)
  }
}

// Code: raft/acknowledgements.ts maybeCommit
// Only the variant takes this step: its commit index follows the match indices downwards.
inline lowerCommit() {
  d_step {
    !rule(commitNeverDecreases) && tracksPeer && current.commit > noOp(1) &&
    !isQuorum(leaderConf, replicas(current.commit), 0) -> current.commit--
  }
}

// Code: raft/replication.ts sendHeartbeat; raft/following.ts handleHeartbeat
// Changes nothing. Checks the commit index that the peer would adopt from a heartbeat.
inline checkHeartbeat() {
  d_step {
    tracksPeer && term[PEER] == 1 && has(amnesiacs, PEER) ->
    e = (current.commit < peerMatch -> current.commit : peerMatch)
    if :: e > matched[PEER] && rule(heartbeatNeedsMatch) -> e = matched[PEER] :: else fi
    check(CommitInLog, holds(log[PEER], e))
  }
}
