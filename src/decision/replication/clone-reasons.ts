/** Why a member's data is replaced by a clone. The sentences begin like this, and the simulation checks that each is true (F7). */
export const CLONE_REASONS = {
  requested: "an operator requested a new clone",
  notAdopted: "the cluster did not switch to the data that was restored on this member",
  failedStarts: "PostgreSQL ended",
  timelineGone: "it needs WAL up to",
  notRewound: "it cannot be rewound",
  walDamaged: "it has acknowledged WAL that it cannot replay, from",
  walGone: "it needs WAL from",
} as const;
