/**
 * The opening words of each reason why a member's data is replaced by a clone. The simulation recognizes a
 * reason by these words, and checks that it is true (invariant F7 in `roadmap/0002-failover.md`).
 */
export const CLONE_REASONS = {
  requested: "an operator requested a new clone",
  notAdopted: "the cluster did not switch to the data that was restored on this member",
  failedStarts: "PostgreSQL ended",
  timelineGone: "it needs WAL up to",
  notRewound: "it cannot be rewound",
  walDamaged: "it has acknowledged WAL that it cannot replay, from",
  walGone: "it needs WAL from",
} as const;
