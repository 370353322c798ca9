/** Ways to break the protocol on purpose: the invariants must notice each. */
export const SABOTAGES = [
  "answer-before-the-pledge",
  "one-pledge-is-enough",
  "promote-the-least-advanced",
  "ignore-the-epoch-of-timelines",
  "give-a-standby-name-twice",
  "settle-without-holding",
  "forget-inherited-rules",
  "count-the-new-rule-alone",
  "forget-pledges-at-a-crash",
  "forget-pledges-at-a-supervisor-restart",
  "take-any-end-for-the-last",
  "take-a-promotion-for-a-fall",
  "forget-whom-a-supervisor-promoted",
  "trust-a-status-of-an-earlier-life",
  "keep-no-leases",
  "count-a-lease-from-its-receipt",
  "count-a-lease-by-the-wall-clock",
  "appoint-before-the-lease-ends",
  "stop-a-primary-without-a-leader",
  "let-clients-go-without-a-leader",
  "clone-without-a-reason",
  "clone-from-who-is-behind",
  "give-a-named-member-a-backup",
  "count-a-cancelled-commit",
  "trust-a-named-outsider",
  "take-a-silence-for-wal-that-is-gone",
  "take-what-is-replayed-for-the-end",
  "take-received-for-replayable",
  "forget-what-lies-beyond-a-gap",
  "show-what-no-standby-has",
  "sign-before-all-trust",
  "take-the-first-step-for-the-last",
  "forget-where-logs-end",
  "report-no-new-address",
  "forget-where-others-are",
  "move-slots-on-too-far",
  "move-slots-past-their-members",
  "send-consumers-what-no-standby-has",
  "recover-in-the-old-epoch",
  "take-unknown-for-oldest",
  "ignore-noted-data",
  "take-the-primarys-word",
  "read-the-files-beside-a-receiver",
  "forget-where-a-primary-was-appointed",
  "forget-the-old-primarys-pledge",
  "keep-the-first-copy",
  "follow-by-the-replayed-position",
  "follow-by-the-minimum-recovery-point",
  "skip-the-first-rules-checkpoint",
  "skip-the-successors-checkpoint",
  "lift-the-limit-for-quorum",
] as const;

/** These show only in the histories of `poolers.test.ts`. */
export type PoolerSabotage =
  | "stop-before-the-poolers-have-paused"
  | "stop-a-standby-under-its-readers"
  | "take-a-timeout-for-a-drain"
  | "count-a-pause-from-its-last-request";

/** This shows only in `members/clean-stops.test.ts`. */
type ResumeSabotage = "resume-from-any-end";

export type Sabotage = (typeof SABOTAGES)[number] | PoolerSabotage | ResumeSabotage;
