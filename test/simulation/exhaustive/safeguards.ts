/** Safeguards of the protocol, each with the change of the source that removes it, and with a search that must then find a broken law. */
import type { SearchName } from "./searches.ts";

export interface SourceChange {
  /** Below `src`. */
  readonly file: string;
  /** Must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

export interface Safeguard {
  readonly search: SearchName;
  readonly removal: readonly SourceChange[];
}

const QUORUM = "decision/safety/quorum.ts";
const PLEDGES = "decision/safety/pledges.ts";
const SETTLE = "decision/safety/settle-rule.ts";
const GATE = "decision/safety/upstream-gate.ts";
const PROMOTABLE = "decision/safety/promotable.ts";
const PROMOTE = "decision/safety/promote-member.ts";
const OFFER = "decision/failover/offer-loss.ts";
const FENCING_STATE = "supervisor/safety/fencing-state.ts";

/** The check of who may join a rule guards F28 a second time, so it is removed together with the gate. */
const ANY_STANDBY_JOINS_A_RULE: readonly SourceChange[] = [
  { file: SETTLE, find: "position.timeline === lineage?.timeline", replace: "true" },
  {
    file: "decision/failover/first-rule.ts",
    find: "compareWal(confirmed ?? position, chosen.position) <= 0",
    replace: "true",
  },
];

const ONLY_COUNTED_MEMBERS_ARE_OFFERED: SourceChange = {
  file: "decision/failover/choose-successor.ts",
  find: "offerLoss(view, facts, offerable)",
  replace: "offerLoss(view, facts, ranked)",
};

export const SAFEGUARDS: Readonly<Record<string, Safeguard>> = {
  "a standby that has received WAL beyond the fork gets no upstream": {
    search: "zones-lag",
    removal: [
      { file: GATE, find: "(damagedAtLsn ?? receivedLsn)", replace: "postgres.replayedLsn" },
      ...ANY_STANDBY_JOINS_A_RULE,
    ],
  },
  "a starting server gets no upstream on its minimum recovery point": {
    search: "pair-two-failovers",
    removal: [
      { file: GATE, find: "return lacksWal ? consistentAt :", replace: "return true ? consistentAt :" },
      ...ANY_STANDBY_JOINS_A_RULE,
    ],
  },
  "a successor replays before it gets the promote signal": {
    search: "three-damage",
    removal: [{ file: PROMOTE, find: "if (!hasReplayed &&", replace: "if (false &&" }],
  },
  "a first rule is reported only after a checkpoint": {
    search: "pair-first-rule",
    removal: [
      {
        file: "agent/safety/synchronous-watch.ts",
        find: "isFirstRule && !this.#hasCheckpointedWithRule",
        replace: "false",
      },
    ],
  },
  "a rule that a standby got after its start is proven by a checkpoint": {
    search: "pair-late-rule",
    removal: [{ file: FENCING_STATE, find: " && record.isRuleNew !== true", replace: "" }],
  },
  "an interrupted promotion repeats its checkpoint": {
    search: "pair-late-rule",
    removal: [
      {
        file: PROMOTE,
        find: "(canSkipCheckpoint || view.promises.walEpoch === reign.epoch)",
        replace: "true",
      },
    ],
  },
  "a failover needs |S| - k + 1 pledges": {
    search: "five-one-failover",
    removal: [{ file: QUORUM, find: "cohort.k + 1;", replace: "cohort.k;" }],
  },
  "no number of pledges is enough if k is 0": {
    search: "pair-first-rule",
    removal: [{ file: QUORUM, find: "cohort.k === 0 ? null :", replace: "cohort.k === 0 ? 1 :" }],
  },
  "a failover satisfies the inherited rules": {
    search: "three-two-failovers-two-commits",
    removal: [
      {
        file: QUORUM,
        find: "[...inheritedRules, ...settledAndPendingRules(reign)]",
        replace: "settledAndPendingRules(reign)",
      },
    ],
  },
  "a failover satisfies the pending rule": {
    search: "three-rule-changes",
    removal: [{ file: QUORUM, find: "[cohort, pendingCohort]", replace: "[cohort]" }],
  },
  "a failover satisfies the settled rule while another is pending": {
    search: "four-rule-change",
    removal: [{ file: QUORUM, find: "[cohort, pendingCohort]", replace: "[pendingCohort]" }],
  },
  "only a member that has pledged is counted": {
    search: "three-one-fault",
    removal: [{ file: PLEDGES, find: "if (promises.pledgedEpoch < epoch) return null;", replace: "" }],
  },
  "a pledge counts only once the WAL receiver has exited": {
    search: "three-one-fault",
    removal: [{ file: PLEDGES, find: " || postgres.walReceiver !== null", replace: "" }],
  },
  "a pledge counts only once the server has replayed its own WAL": {
    search: "three-power-cut",
    removal: [
      {
        file: PLEDGES,
        find: "postgres.walReceiver !== null || postgres.isReplayingOwnWal",
        replace: "(postgres.walReceiver !== null && !postgres.isReplayingOwnWal)",
      },
    ],
  },
  "a pledge counts what was received, and not what was replayed": {
    search: "three-one-fault",
    removal: [{ file: PLEDGES, find: "lsn: damagedAtLsn ?? receivedLsn", replace: "lsn: replayedLsn" }],
  },
  "one pledge is enough only with the shutdown record": {
    search: "three-one-fault",
    removal: [
      { file: PLEDGES, find: "postgres.checkpointLsn + 1", replace: "postgres.checkpointLsn - 1000" },
    ],
  },
  "only the most advanced member is promoted": {
    search: "three-one-fault",
    removal: [
      {
        file: PROMOTABLE,
        find: "compareWal(b.position, a.position) || breakTie(a, b)",
        replace: "compareWal(a.position, b.position)",
      },
    ],
  },
  "WAL that a damaged standby has confirmed holds the failover": {
    search: "three-damage",
    removal: [{ file: PROMOTABLE, find: "damaged === undefined &&", replace: "" }],
  },
  "an accepted loss is reported": {
    search: "three-one-fault",
    removal: [
      {
        file: PROMOTABLE,
        find: "hasAllCommits ? proofOf(tally, pledge) :",
        replace: 'true ? { kind: "quorum" } :',
      },
    ],
  },
  "an offered loss considers the members outside the rules": {
    search: "five-outside-the-rule",
    removal: [ONLY_COUNTED_MEMBERS_ARE_OFFERED],
  },
  "an offered loss considers a former primary": {
    search: "three-two-appointments",
    removal: [ONLY_COUNTED_MEMBERS_ARE_OFFERED],
  },
  "an offered loss names an ineligible member that has more": {
    search: "four-no-failover",
    removal: [{ file: OFFER, find: 'if (order > 0) return "more";', replace: "" }],
  },
  "an offered loss names a member that has not reported its WAL": {
    search: "five-outside-the-rule",
    removal: [{ file: OFFER, find: "[...compared, ...unread]", replace: "compared" }],
  },
  "an offered loss names a member whose WAL may be newer than its record": {
    search: "four-unrecorded-follower",
    removal: [{ file: OFFER, find: '? "undecided" : null', replace: "? null : null" }],
  },
  "WAL is ordered by its epoch first": {
    search: "three-two-failovers-two-commits",
    removal: [
      {
        file: "cluster/safety/timelines.ts",
        find: "a.epoch - b.epoch || comparePositions(a, b)",
        replace: "a.lsn - b.lsn",
      },
    ],
  },
  "a rule is settled only when its standbys have caught up": {
    search: "three-rule-changes",
    removal: [{ file: SETTLE, find: "connection.flushedLsn >= sinceLsn", replace: "true" }],
  },
  "a rule is settled only when the WAL senders use it": {
    search: "three-rule-changes",
    removal: [{ file: SETTLE, find: " && isUsedByWalSenders(view, primary, pendingRule)", replace: "" }],
  },
  "a pending rule is replaced only once it is in effect": {
    search: "four-late-senders",
    removal: [
      {
        file: SETTLE,
        find: "return isRuleInEffect(view, reign, primary, pendingCohort);",
        replace: "return true;",
      },
    ],
  },
  "a rule is settled only when the primary shows it": {
    search: "pair-first-rule",
    removal: [{ file: SETTLE, find: "isSettingShown && knowsNewestRule(view, reign)", replace: "true" }],
  },
  "an appointment inherits the rules of the epoch before": {
    search: "three-two-failovers-two-commits",
    removal: [
      {
        file: "cluster/safety/epoch-transitions.ts",
        find: "rulesInheritedFrom(previous, change),",
        replace: "[],",
      },
    ],
  },
  "a pledge takes the upstream away": {
    search: "three-heal",
    removal: [
      {
        file: FENCING_STATE,
        find: "epoch > state.pledgedEpoch ? settings : withoutWalSources(settings)",
        replace: "settings",
      },
    ],
  },
  "a successor sets its rule before its promotion": {
    search: "three-two-failovers",
    removal: [{ file: PROMOTE, find: "if (isConfigured(view, settings) &&", replace: "if (" }],
  },
  "a standby with diverged WAL is rewound": {
    search: "three-heal",
    removal: [
      {
        file: "decision/safety/lineage.ts",
        find: "if (memberWal.replayedLsn > ancestor.endLsn)",
        replace: 'if (true) return { kind: "behind" }; else',
      },
    ],
  },
  "a primary that is not appointed is stopped": {
    search: "three-heal",
    removal: [
      {
        file: "decision/safety/member-fencing.ts",
        find: "if (mayBePrimary && !isAppointed(view))",
        replace: "if (false)",
      },
    ],
  },
};
