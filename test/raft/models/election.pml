// Elections, including those with candidates and voters outside each other's configuration.

mtype = { ownVoteNeedsVoter, voteForNonVoters, campaignWhileRemoved, blockingLearnerCampaigns }
mtype = { amnesiacDoesNotVote, amnesiacDoesNotCampaign }

hidden byte c, rival, v, set, winners, promotable, isStuck, supporters[NODES], latestConf[NODES]

// Code: raft/election.ts isFitToLead requestDueVotes handleRequestVote mayVoteFor; raft/log.ts isUpToDate
// Finds the nodes that would vote for this one in a new term. If voters change, any node may campaign. That includes
// every campaign that the code allows, whatever the node knows of commits.
inline canvass(node) {
  latestConf[node] = confAt(log[node])
  isAllowed = (CHANGES > 0 || has(VOTERS, node)) && (!has(amnesiacs, node) || !rule(amnesiacDoesNotCampaign))
  supporters[node] = isAllowed << node
  for (v : 0 .. NODES - 1) {
    if
    :: isAllowed && isVoter(latestConf[node], v) && log[node] >= log[v] &&
       (!has(amnesiacs, v) || !rule(amnesiacDoesNotVote)) &&
       (rule(voteForNonVoters) || isVoter(confAt(log[v]), node)) -> supporters[node] = supporters[node] | only(v)
    :: else
    fi
  }
  skip
}

// Code: raft/election.ts countVotes
#define winsAmong(node, nodes) (has(nodes, node) && \
  isQuorum(latestConf[node], supporters[node] & (nodes), selfWithout(ownVoteNeedsVoter, node)))

// Code: raft/transitions.ts becomeCandidate becomeLeader
// The nodes in `choice` enter a new term and elect this one. The others still follow an earlier leader. The new leader
// starts with the lowest commit index that it can have; membership.pml allows for higher ones.
inline elect() {
  atomic {
    newestTerm < TERMS ->
    if :: BY_TERM -> choice = ALL :: else -> select (choice : 1 .. ALL) fi
    d_step {
      canvass(n)
      if
      :: winsAmong(n, choice) ->
        newestTerm++
        for (v : 0 .. NODES - 1) { if :: has(choice, v) -> enterTerm(v, newestTerm) :: else fi }
        for (i : 1 .. newestTerm - 1) { current.last[i] = (i == log[n] / 10 -> log[n] : terms[log[n] / 10].last[i]) }
        current.leader = only(n); current.commit = noOp(1); current.base = log[n]
        lastOf(newestTerm) = noOp(newestTerm); leaderConf = latestConf[n]
      :: else
      fi
      choice = 0
    }
  }
}

// Code: raft/configurations.ts mayCampaign
// Adds the node to `promotable`. It knows of every commit in its log, which permits the fewest campaigns.
inline mayCampaign(node) {
  e = log[node]
  do
  :: !isVoter(confAt(e), node) && !holds(acknowledged, e) && rule(campaignWhileRemoved) -> e = before(e)
  :: else -> break
  od
  promotable = promotable | isVoter(confAt(e), node) << node
}

// Code: raft/election.ts handleRequestPreVote isBlockingLearner
// This takes every node that is not a voter for a learner. A removed member is never promoted again.
#define blocks(node, other) (rule(blockingLearnerCampaigns) && has(promotable, other) && \
  isVoter(latestConf[other], node) && log[node] > log[other] && !holds(log[node], log[other]))

// Code: raft/election.ts tickElection countVotes
// Suppose that only the nodes in `set` are running, and that they are a quorum in the latest configuration of each of
// them. One of them must then be allowed to campaign and able to win.
inline checkElectability() {
  promotable = 0
  for (c : 0 .. NODES - 1) { mayCampaign(c) }
  for (set : 1 .. ALL) {
    isStuck = true
    for (c : 0 .. NODES - 1) { isStuck = isStuck && (!has(set, c) || isQuorum(latestConf[c], set, 0)) }
    for (c : 0 .. NODES - 1) {
      if
      :: isStuck && winsAmong(c, set) ->
        isStuck = !has(promotable, c)
        for (v : 0 .. NODES - 1) { isStuck = isStuck && !(has(set, v) && blocks(c, v)) }
      :: else
      fi
    }
    check(Electability, !isStuck)
  }
  skip
}

// Code: raft/election.ts countVotes mayVoteFor
// Changes nothing. Checks every possible outcome of the next election, even if TERMS does not allow that election.
inline checkNextElection() {
  d_step {
    n == 0 ->
    winners = 0
    for (c : 0 .. NODES - 1) { canvass(c); winners = winners | winsAmong(c, ALL) << c }
    for (c : 0 .. NODES - 1) {
      // A node votes once in a term: either it is in `set` and votes for `c`, or it votes for the rival.
      for (rival : c + 1 .. NODES - 1) {
        for (set : 1 .. (has(winners, c) && has(winners, rival) -> ALL : 0)) {
          check(ElectionSafety, !(winsAmong(c, set) && winsAmong(rival, ALL - set)))
        }
      }
      check(LeaderCompleteness, !has(winners, c) || holds(log[c], acknowledged))
    }
    if :: CHANGES > 0 && LOSSES == 0 && BY_TERM -> checkElectability() :: else fi
  }
}
