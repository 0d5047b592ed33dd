// Linearizable reads on the leader and on followers, with and without a round of heartbeats.
//
// A stale read involves one read and one request, so the model follows only one of each: the latest read of one node,
// and any one request of that node. That request may belong to an earlier read, or to an earlier process.

mtype = { Unsent, Sent, Waiting, InRound, Confirmed }
mtype = { pairIsQuorum, commitInTermBeforeShortcut, commitInTermBeforeRound, requestIsNotRelayed }
mtype = { readGetsNewRequest, responseNamesBoot, roundNeedsQuorum, responseNamesRound, responseIsFromSameTerm }

byte reads, reader
byte readId    // 0 if this process has not started a read
byte required  // `acknowledged` when the read began

typedef Request {
  mtype phase = Unsent
  byte id, sentIn, handledIn, index, responders
  bool isFromOldBoot
}
Request request

#define isHandler (isLeader && term[n] == request.handledIn)

// Code: node/reads/reads.ts flush #ask
inline beginRead() {
  d_step {
    reads < READS && (reads == 0 || reader == n) ->
    reads++; reader = n; required = acknowledged
    if :: readId == 0 || rule(readGetsNewRequest) -> readId++ :: else fi
  }
}

// Code: raft/reads.ts readIndex; node/reads/reads.ts #retryRounds
inline sendRequest() {
  d_step {
    reader == n && readId > 0 && request.phase == Unsent ->
    request.id = readId; request.sentIn = term[n]; request.handledIn = term[n]
    request.phase = (isLeader -> Waiting : Sent)
  }
}

// Code: raft/reads.ts handleReadIndex needsRound; raft/terms.ts reconcileTerm
// `sentCommitIndex` only decides whether the shortcut is worthwhile, so the leader may always choose a round.
inline handleRequest() {
  atomic {
    request.phase == Sent && isLeader && n != reader &&
    (term[n] == request.sentIn || !rule(requestIsNotRelayed)) ->
    request.handledIn = term[n]
    if
    :: request.phase = Waiting
    :: (isQuorum(leaderConf, only(n) | only(reader), 0) || !rule(pairIsQuorum)) &&
       (hasCommitInTerm || !rule(commitInTermBeforeShortcut)) ->
      request.phase = Confirmed; request.index = current.commit
    fi
  }
}

// Code: raft/reads.ts openRound
inline openRound() {
  d_step {
    request.phase == Waiting && isHandler && (hasCommitInTerm || !rule(commitInTermBeforeRound)) ->
    request.phase = InRound; request.index = current.commit
    request.responders = (rule(responseNamesRound) || term[n] > 1 -> only(n) : ALL)  // all have responded in term 1
  }
}

// Code: raft/following.ts handleHeartbeat; raft/acknowledgements.ts recordResponse; raft/terms.ts keepLeaderInOffice
// A node of a later term may respond too, but with the round 0, which confirms nothing.
inline respondToRound() {
  d_step {
    request.phase == InRound && !has(request.responders, n) &&
    (term[n] == request.handledIn || term[n] > request.handledIn && !rule(responseIsFromSameTerm)) ->
    request.responders = request.responders | only(n)
  }
}

// Code: raft/reads.ts confirmRounds
// Uses the leader's latest configuration, which may have changed since the round opened.
inline confirmRound() {
  d_step {
    request.phase == InRound && isHandler && (isQuorum(leaderConf, request.responders, 0) || !rule(roundNeedsQuorum)) ->
    request.phase = Confirmed; request.responders = 0
  }
}

// Code: raft/reads.ts handleReadIndexResponse confirmForwardedReads; node/reads/reads.ts onConfirmed
inline finishRead() {
  d_step {
    request.phase == Confirmed && reader == n && term[n] == request.sentIn && request.id == readId &&
    (!request.isFromOldBoot || !rule(responseNamesBoot)) ->
    check(ReadIndex, holds(request.index, required))
  }
}

// Code: node/quorate-node.ts open
// A new process has no pending reads, and uses the same ids again.
inline forgetReads() {
  if
  :: reader == n -> readId = 0; required = 0; request.isFromOldBoot = (request.phase != Unsent)
  :: else
  fi
}
