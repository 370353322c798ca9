/** What a leader does that is broken on purpose. */
import type { LeaseGrant } from "../../../src/agent/safety/lease-grants.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { caRotationStepOf } from "../../../src/cluster/identity/authority-change.ts";
import { withoutRecordedData } from "../../../src/cluster/member.ts";
import { type Observation, positionOf } from "../../../src/cluster/observation.ts";
import { type ClusterState, isNeededByEpoch, leaseMsOf } from "../../../src/cluster/state.ts";
import type { Host } from "./host.ts";
import type { Sabotage } from "./sabotage.ts";
import type { World } from "./world.ts";

export class LeaderSabotage {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Another change than the one that was decided. */
  insteadOf(change: Change): Change {
    if (change.kind === "fence" && this.#world.sabotage === "resume-from-any-end") {
      const { postgres, process } =
        this.#world.hosts.find(({ id }) => id === this.#world.latest.reign?.primaryId) ?? {};
      if (postgres?.isFinal !== true || process == null) return change;
      const fromLsn = (postgres.wal.length - 1) as never;
      return { kind: "allow-resume", epoch: change.epoch, fromLsn, bootId: process.bootId };
    }
    if (change.kind === "keep-data" && this.#world.sabotage === "keep-the-first-copy") {
      const first = this.#world.latest.members.find(({ id, kept }) => kept && id !== change.memberId);
      return first === undefined ? change : { ...change, kept: { ...change.kept, releasedBy: first.id } };
    }
    if (change.kind !== "appoint" || change.position === null) return change;
    if (this.#world.sabotage === "forget-the-old-primarys-pledge") {
      const { isOldPrimaryEnd: _, ...appointment } = change;
      return appointment;
    }
    // A member refuses an appointment at a position that it does not have, so these name its own.
    const appoint = ({ id, postgres }: Host): Change => {
      const position = { timeline: postgres.timeline as never, lsn: postgres.wal.length as never };
      return { ...change, memberId: id, position };
    };
    const named = this.#world.hosts.find(({ id }) => id === change.memberId);
    if (this.#world.sabotage === "trust-a-named-outsider" && named !== undefined) return appoint(named);
    if (this.#world.sabotage !== "promote-the-least-advanced") return change;
    const pledged = this.#world.hosts.filter(
      ({ id, isUp, postgres }) => isUp && postgres.kind === "standby" && id !== change.memberId,
    );
    const [least] = pledged.sort((a, b) => a.postgres.wal.length - b.postgres.wal.length);
    return least === undefined ? change : appoint(least);
  }

  /** A change where there should be none; null: none. */
  insteadOfHolding({ reign, authorityChange }: ClusterState): Change | null {
    const { sabotage } = this.#world;
    if (sabotage === "sign-before-all-trust" && authorityChange?.step === "trust")
      return { kind: "advance-authority", operationId: authorityChange.operationId, step: "sign" };
    if (sabotage === "settle-without-holding" && reign?.pendingCohort)
      return { kind: "settle-cohort", epoch: reign.epoch, cohort: reign.pendingCohort };
    if (sabotage !== "one-pledge-is-enough" || !reign?.fence) return null;
    const pledged = this.#world.hosts.find(
      ({ postgres, supervisor }) =>
        postgres.kind === "standby" &&
        supervisor.promises.pledgedEpoch >= reign.epoch &&
        !postgres.isReceiving,
    );
    if (pledged === undefined) return null;
    const others = this.#world.hosts.filter((host) => host !== pledged);
    return {
      kind: "appoint",
      memberId: pledged.id,
      previousEpoch: reign.epoch,
      cohort: { standbyIds: others.map((host) => host.id), k: 1 },
      position: { timeline: pledged.postgres.timeline as never, lsn: pledged.postgres.wal.length as never },
      timelines: [],
      reason: "sabotage",
      passedOver: [],
    };
  }
}

/** What is agreed, less what should not have been forgotten. */
export function dishonestState(
  sabotage: Sabotage | "none",
  state: ClusterState,
  change: Change,
): ClusterState {
  if (sabotage === "give-a-standby-name-twice") return namingTwice(state);
  if (sabotage === "forget-where-logs-end")
    return { ...state, members: state.members.map(({ logIndex: _, ...member }) => member) };
  if (sabotage === "resume-from-any-end" && state.reign?.resume?.isUsed === true) {
    const { resume: _, ...reign } = state.reign;
    return { ...state, reign };
  }
  if (sabotage === "forget-where-a-primary-was-appointed")
    return { ...state, failovers: (state.failovers ?? []).map(({ guaranteed: _, ...record }) => record) };
  if (sabotage === "take-unknown-for-oldest")
    return { ...state, members: state.members.map(withoutRecordedData) };
  if (sabotage !== "forget-inherited-rules" || change.kind !== "appoint" || state.reign === null)
    return state;
  return { ...state, reign: { ...state.reign, inheritedRules: [] } };
}

/** Consensus, as a leader sees it that was broken on purpose. */
export function dishonest(world: World, consensus: Consensus): Consensus {
  if (world.sabotage === "none") return consensus;
  return new Proxy(consensus, {
    get(target, key) {
      if (key === "state") return dishonestView(world.sabotage, target.state);
      if (key === "observations" && world.sabotage === "trust-a-named-outsider")
        return trustingTheNamed(target.state, target.observations);
      if (key === "observations" && world.sabotage === "take-the-first-step-for-the-last")
        return knowingTheStep(target.state, target.observations);
      if (key === "observations" && world.sabotage === "take-the-primarys-word")
        return withoutRecovering(target.state, target.observations);
      const value: unknown = Reflect.get(target, key, target);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

/** One rule where two count; leases that are over at once; or no notes of data. */
function dishonestView(sabotage: Sabotage | "none", state: ClusterState): ClusterState {
  const { reign, spec } = state;
  if (reign === null) return state;
  if (sabotage === "ignore-noted-data" && reign.fence !== null)
    return { ...state, members: state.members.map(withoutRecordedData) };
  if (sabotage === "lift-the-limit-for-quorum" && reign.fence !== null && spec.durability.mode === "quorum")
    return { ...state, spec: { ...spec, durability: { mode: "async", maxLagBytes: Infinity } } };
  if (sabotage === "appoint-before-the-lease-ends") {
    const timing = { ...spec.timing, leaseMs: 1 };
    return { ...state, spec: { ...spec, timing }, reign: { ...reign, leaseMsMax: 1 } };
  }
  if (sabotage !== "count-the-new-rule-alone" || reign.fence === null || reign.pendingCohort === null)
    return state;
  return { ...state, reign: { ...reign, cohort: reign.pendingCohort, pendingCohort: null } };
}

/** What a leader grants that believes leases to be short is long all the same. */
export function honestGrant(world: World, grant: LeaseGrant): LeaseGrant {
  if (world.sabotage !== "appoint-before-the-lease-ends") return grant;
  return { ...grant, durationMs: leaseMsOf(world.latest) };
}

/** Who takes a name takes it in PostgreSQL, too. */
function namingTwice(state: ClusterState): ClusterState {
  const members = state.members.map(({ standbyName, ...each }) =>
    standbyName === undefined || each.isLeaving === true
      ? { ...each, ...(standbyName === undefined ? {} : { standbyName }) }
      : each,
  );
  return { ...state, members };
}

/** Standbys that still recover are not waited for, and nobody looks at their files. */
function withoutRecovering(
  { reign }: ClusterState,
  seen: ReadonlyMap<MemberId, Observation>,
): ReadonlyMap<MemberId, Observation> {
  if (reign?.fence == null) return seen;
  return new Map(
    [...seen].map(([memberId, observation]) => {
      const { reach: _, ...status } = observation.status;
      const isPledged = status.promises.pledgedEpoch >= reign.epoch && positionOf(status.postgres) !== null;
      const isRecovering = memberId !== reign.primaryId && !isPledged;
      const postgres = isRecovering ? ({ kind: "absent" } as const) : status.postgres;
      return [memberId, { ...observation, status: { ...status, postgres } }] as const;
    }),
  );
}

/** Everybody says that it knows how far the change of the authority is. */
function knowingTheStep(
  { authorityChange }: ClusterState,
  seen: ReadonlyMap<MemberId, Observation>,
): ReadonlyMap<MemberId, Observation> {
  if (authorityChange == null) return seen;
  const step = caRotationStepOf(authorityChange);
  return new Map(
    [...seen].map(([memberId, observation]) => {
      const { status } = observation;
      if (status.certificates === undefined) return [memberId, observation] as const;
      const certificates = { ...status.certificates, step };
      return [memberId, { ...observation, status: { ...status, certificates } }] as const;
    }),
  );
}

/** Whoever is named says that it is as far as everybody else. */
function trustingTheNamed(
  state: ClusterState,
  seen: ReadonlyMap<MemberId, Observation>,
): ReadonlyMap<MemberId, Observation> {
  const named = state.reign?.fence?.preferredId ?? null;
  if (named === null || isNeededByEpoch(state, named)) return seen;
  const standbys = [...seen.values()].flatMap(({ status: { postgres, promises } }) =>
    postgres.kind === "standby" ? [{ postgres, promises }] : [],
  );
  const [furthest] = standbys.sort((a, b) => b.postgres.receivedLsn - a.postgres.receivedLsn);
  return new Map(
    [...seen].map(([memberId, observation]) => {
      const { status } = observation;
      if (memberId !== named || status.postgres.kind !== "standby" || furthest === undefined)
        return [memberId, observation] as const;
      const { timeline, receivedLsn } = furthest.postgres;
      const postgres = { ...status.postgres, timeline, receivedLsn };
      const promises = { ...status.promises, timelines: furthest.promises.timelines };
      return [memberId, { ...observation, status: { ...status, postgres, promises } }] as const;
    }),
  );
}
