// The searches that scripts/simulation/check-models.ts runs. README.md describes them.

export type ModelProperty =
  | 'ElectionSafety'
  | 'LeaderCompleteness'
  | 'ReadIndex'
  | 'Electability'
  | 'ProbeMovesBack'
  | 'CommitInLog'

/** The constants of cluster.pml. Sets of nodes are bit masks. */
export const DEFAULT_SCOPE = {
  NODES: 3,
  VOTERS: 0b111,
  TERMS: 2,
  WRITES: 0,
  CHANGES: 0,
  READS: 0,
  LOSSES: 0,
  PEER: 0,
  BY_TERM: 0,
}

export interface ModelSearch {
  readonly name: string
  readonly scope: Partial<typeof DEFAULT_SCOPE>
  /** The rules to remove, one at a time and in the same scope, each with the property that must then be violated. */
  readonly variants: Readonly<Record<string, ModelProperty>>
}

export const SEARCHES: readonly ModelSearch[] = [
  {
    name: 'reads',
    scope: { WRITES: 1, READS: 2 },
    variants: {
      commitInTermBeforeShortcut: 'ReadIndex',
      requestIsNotRelayed: 'ReadIndex',
      readGetsNewRequest: 'ReadIndex',
      responseNamesBoot: 'ReadIndex',
      commitInTermBeforeRound: 'ReadIndex',
      responseNamesRound: 'ReadIndex',
      responseIsFromSameTerm: 'ReadIndex',
    },
  },
  {
    name: 'reads-with-learner',
    scope: { NODES: 4, READS: 1 },
    variants: { pairIsQuorum: 'ReadIndex' },
  },
  {
    name: 'reads-during-changes',
    scope: { CHANGES: 2, READS: 1 },
    variants: { pairIsQuorum: 'ReadIndex', roundNeedsQuorum: 'ReadIndex' },
  },
  {
    name: 'withdrawal',
    scope: { TERMS: 3, CHANGES: 4, BY_TERM: 1 },
    variants: {
      onlyProposerWithdraws: 'ElectionSafety',
      onlyJointIsWithdrawn: 'ElectionSafety',
      commitInTermBeforeChange: 'ElectionSafety',
      oneChangeAtATime: 'ElectionSafety',
      bothMajorities: 'ElectionSafety',
      ownVoteNeedsVoter: 'ElectionSafety',
      ownLogNeedsVoter: 'LeaderCompleteness',
      campaignWhileRemoved: 'Electability',
    },
  },
  {
    name: 'withdrawal-four-nodes',
    scope: { NODES: 4, CHANGES: 3, BY_TERM: 1 },
    variants: { voteForNonVoters: 'Electability', blockingLearnerCampaigns: 'Electability' },
  },
  {
    name: 'amnesia',
    scope: { TERMS: 3, WRITES: 1, LOSSES: 2, BY_TERM: 1 },
    variants: {
      amnesiacDoesNotVote: 'LeaderCompleteness',
      amnesiacDoesNotCampaign: 'LeaderCompleteness',
      amnesiaSurvivesRestart: 'LeaderCompleteness',
      reportIsLastIndex: 'LeaderCompleteness',
      reportIsFresh: 'LeaderCompleteness',
    },
  },
  {
    name: 'amnesia-during-changes',
    scope: { CHANGES: 2, LOSSES: 1, BY_TERM: 1 },
    variants: { reportIsLastIndex: 'LeaderCompleteness' },
  },
  {
    name: 'match-index',
    scope: { WRITES: 1, READS: 1, LOSSES: 1, PEER: 1 },
    variants: {
      termSurvivesLoss: 'LeaderCompleteness',
      matchDecreases: 'ProbeMovesBack',
      commitNeverDecreases: 'ReadIndex',
      heartbeatNeedsMatch: 'CommitInLog',
    },
  },
]
