/**
 * The searches, each with its bounds. One search with all faults at once would not end, so each is small in some way and large in another.
 * `roadmap/0028-exhaustive-search.md` has their numbers of states.
 */
import { ALL_FAULTS, type FaultName } from "./faults.ts";
import type { Bounds } from "./world.ts";

const faults = (count: number, ...kinds: readonly FaultName[]) => ({ faults: { count, kinds } });

/** A delayed status multiplies the states by those of its sender, so only one search has it. */
const anyFaults = (count: number) => faults(count, ...ALL_FAULTS.filter((kind) => kind !== "delayedStatus"));

const THREE: Bounds = { members: 3, k: 1, epochs: 2, commits: 1, ruleChanges: 0, ...faults(0) };
const FOUR: Bounds = { ...THREE, members: 4 };
const FIVE: Bounds = { ...THREE, members: 5, k: 2 };
/** The primary's neighbour is not synchronous, and may have more WAL than the standby that is. */
const ZONES: Bounds = { ...THREE, zones: ["a", "a", "b"], firstRule: { k: 1, standbys: ["m3"] } };
const PAIR: Bounds = { ...THREE, members: 2, hasWitness: true };
/** The standby has just come back, and commits do not wait for it yet. */
const DEGRADED_PAIR: Bounds = { ...PAIR, degrades: true, firstRule: { k: 0, standbys: ["m2"] } };

/** `make test` runs these, in less than 30 s of processor time. */
export const SMALL_SEARCHES = {
  "three-one-fault": { ...THREE, ruleChanges: 1, ...faults(1, ...ALL_FAULTS) },
  "three-power-cut": { ...THREE, ...faults(2, "powerCut", "slowStart") },
  "three-rule-changes": { ...THREE, ruleChanges: 3, ...faults(1, "cutStream", "lateSenders") },
  "three-two-failovers": { ...THREE, epochs: 3, commits: 0 },
  "three-heal": { ...THREE, playsLastEpoch: true, checksProgress: true },
  "three-slow-changes": {
    ...THREE,
    playsLastEpoch: true,
    ...faults(1, "slowPromotion", "shortRewind", "emptyTimeline"),
  },
  "three-damage": { ...THREE, playsLastEpoch: true, ...faults(2, "laggingReplay", "damagedWal") },
  "zones-lag": { ...ZONES, playsLastEpoch: true, ...faults(1, "laggingReplay") },
  "pair-two-failovers": {
    ...PAIR,
    epochs: 3,
    ruleChanges: 1,
    ...faults(1, "slowStart", "laggingReplay", "emptyRewind"),
  },
  "pair-first-rule": {
    ...DEGRADED_PAIR,
    ruleChanges: 1,
    ...faults(3, "interruptedPlan", "lateCheckpointer", "memberRestart", "unresponsiveServer"),
  },
  "pair-late-rule": {
    ...PAIR,
    standbysLackRule: true,
    epochs: 3,
    commits: 0,
    ...faults(2, "interruptedPlan", "lateCheckpointer", "memberRestart"),
  },
  "four-rule-change": { ...FOUR, ruleChanges: 1 },
  "four-no-failover": { ...FOUR, noFailover: "m4", ruleChanges: 1 },
  "five-one-failover": FIVE,
  "five-outside-the-rule": { ...FIVE, k: 1, firstRule: { k: 1, standbys: ["m2", "m3", "m4"] } },
} satisfies Readonly<Record<string, Bounds>>;

/** `make test-long PART=searches` runs these. */
export const LARGE_SEARCHES = {
  "three-two-failovers-one-fault": { ...THREE, epochs: 3, commits: 0, ...anyFaults(1) },
  "three-two-failovers-two-commits": { ...THREE, epochs: 3, commits: 2 },
  "three-two-failovers-rule-change": {
    ...THREE,
    epochs: 3,
    commits: 0,
    ruleChanges: 1,
    checksProgress: true,
  },
  "three-two-appointments": {
    ...THREE,
    epochs: 3,
    fencesLastEpoch: true,
    opening: [
      "m1 writes a commit",
      "m2 receives a record",
      "the leader fences epoch 1",
      "m2 pledges",
      "m3 pledges",
      "the leader appoints m2",
    ],
  },
  "four-unrecorded-follower": {
    ...FOUR,
    fencesLastEpoch: true,
    opening: [
      "the leader fences epoch 1",
      "m1 stops, pledges",
      "m1 sets no upstream",
      "m2 pledges",
      "m3 pledges",
      "the leader appoints m1, with ANY 1 (m2, m3)",
    ],
  },
  "three-two-faults": { ...THREE, ruleChanges: 1, ...anyFaults(2) },
  "three-two-faults-played": {
    ...THREE,
    playsLastEpoch: true,
    ...faults(2, "powerCut", "slowStart", "emptyRewind"),
  },
  "three-degrade": {
    ...THREE,
    degrades: true,
    epochs: 3,
    commits: 0,
    ruleChanges: 1,
    ...faults(1, "lateCheckpointer", "cutStream"),
  },
  "zones-two-failovers": { ...ZONES, epochs: 3, ...faults(1, "laggingReplay") },
  "pair-two-faults": { ...PAIR, epochs: 3, commits: 0, ...anyFaults(2) },
  "pair-first-rule-two-failovers": {
    ...DEGRADED_PAIR,
    epochs: 3,
    ruleChanges: 2,
    ...faults(2, "interruptedPlan", "lateCheckpointer", "powerCut"),
  },
  "pair-three-failovers": { ...PAIR, epochs: 4, ruleChanges: 1 },
  "four-late-senders": {
    ...FOUR,
    k: 2,
    degrades: true,
    ruleChanges: 2,
    ...faults(2, "lateSenders", "cutStream"),
  },
  "five-heal": { ...FIVE, checksProgress: true },
} satisfies Readonly<Record<string, Bounds>>;

/** These six take as long as all large ones together, and no safeguard needs one. `make test-deep PART=largest-searches` runs them. */
export const LARGEST_SEARCHES = {
  "three-heal-one-fault": { ...THREE, playsLastEpoch: true, checksProgress: true, ...anyFaults(1) },
  "zones-heal": { ...ZONES, epochs: 3, checksProgress: true },
  "pair-degrade": {
    ...PAIR,
    degrades: true,
    epochs: 3,
    ruleChanges: 1,
    checksProgress: true,
    ...anyFaults(1),
  },
  "four-one-fault": { ...FOUR, ruleChanges: 1, ...anyFaults(1) },
  "four-heal": { ...FOUR, playsLastEpoch: true, checksProgress: true },
  "five-one-fault": { ...FIVE, ...anyFaults(1) },
} satisfies Readonly<Record<string, Bounds>>;

export const SEARCHES: Readonly<Record<string, Bounds>> = {
  ...SMALL_SEARCHES,
  ...LARGE_SEARCHES,
  ...LARGEST_SEARCHES,
};

export type SearchName = keyof typeof SMALL_SEARCHES | keyof typeof LARGE_SEARCHES;
