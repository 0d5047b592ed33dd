// Voter changes and their withdrawal. Nodes that are not voters are learners or removed members. They receive entries,
// and election.pml lets them campaign and be elected.

mtype = { onlyProposerWithdraws, onlyJointIsWithdrawn, oneChangeAtATime, commitInTermBeforeChange }

byte changes
hidden byte latest

// Code: raft/configurations.ts latestIndex
// Sets `latest` to the latest configuration entry in the leader's log.
inline findLatest() {
  latest = lastOf(term[n])
  do
  :: latest > noOp(1) && confAt(before(latest)) == leaderConf -> latest = before(latest)
  :: else -> break
  od
  skip
}

// Code: raft/reconfiguration.ts proposeConfiguration isSafeStep
// Enters a joint configuration with any new voters, or leaves the current one for its new voters. Until a leader has
// committed in its term, it may know of any commit of earlier leaders.
inline proposeConfiguration() {
  atomic {
    isLeader && changes < CHANGES && (hasCommitInTerm || !rule(commitInTermBeforeChange)) ->
    if
    :: outgoing(leaderConf) == 0 -> select (choice : 1 .. ALL)
    :: else
    fi
    d_step {
      findLatest()
      isAllowed = (hasCommitInTerm -> latest <= current.commit : holds(acknowledged, latest))
      e = leaderConf
      if
      :: (isAllowed || !rule(oneChangeAtATime)) && choice != voters(e) ->
        e = (outgoing(e) == 0 -> voters(e) << 4 | choice : voters(e))
        changes++; append(e)
      :: else
      fi
      choice = 0
    }
  }
}

// Code: raft/withdrawal.ts mayWithdraw isWithdrawal; raft/reconfiguration.ts proposeConfiguration
inline withdraw() {
  d_step {
    isLeader && changes < CHANGES && (hasCommitInTerm || !rule(onlyProposerWithdraws)) ->
    findLatest()
    e = (outgoing(leaderConf) == 0 && !rule(onlyJointIsWithdrawn) -> confAt(before(latest)) : leaderConf)
    if
    :: outgoing(e) != 0 && latest > current.commit -> e = outgoing(e); changes++; append(e)
    :: else
    fi
  }
}
