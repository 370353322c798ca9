/** The spec's section `replication`: who receives WAL from whom, and how late. */
import { type Static, t } from "elysia";
import { isSameJson } from "../../base/json-hash.ts";
import { isCascaded, isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { delayOf, hasPassed, whyNotDelays } from "../../cluster/replication/delays.ts";
import { isMemberSlot, MEMBER_SLOT_PREFIX } from "../../cluster/replication/logical-slots.ts";
import { whyNotUpstreams } from "../../cluster/replication/upstreams.ts";
import {
  type ClusterSpec,
  type Delay,
  type Delays,
  type ReplicationSpec,
  replicationWithoutDefaults,
  synchronousStandbysOf,
} from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import {
  cloneRateMax,
  DelaySchema,
  delaysOf,
  memberSlots,
  type TopologyChange,
  upstreamName,
  upstreamsOf,
} from "../failover/policy-documents.ts";
import { parseInstant, toInstant } from "../http/instant.ts";
import { closed, orNull } from "../http/schema.ts";
import { contradiction, section } from "../spec/section.ts";
import { slotNames } from "./slot-documents.ts";

export const replication = section("replication", {
  scope: "operator",
  schema: orNull(
    t.Object(
      {
        slots: t.Optional(slotNames),
        memberSlots: t.Optional(memberSlots),
        upstreams: t.Optional(upstreamsOf(upstreamName)),
        delays: t.Optional(delaysOf(DelaySchema)),
        cloneRateMax: t.Optional(cloneRateMax),
      },
      { ...closed, description: "Replication slots, cascading replication and delayed standbys" },
    ),
  ),
  whileUnset: () => ({}),
  show: ({ slots = [], memberSlots, upstreams, cloneRateMax, delays }) => ({
    slots: [...slots],
    ...(memberSlots === undefined ? {} : { memberSlots }),
    ...(upstreams === undefined ? {} : { upstreams }),
    ...(cloneRateMax === undefined ? {} : { cloneRateMax }),
    ...(delays === undefined ? {} : { delays: describeDelays(delays) }),
  }),
  read: ({ memberSlots, ...sent }, { state }) =>
    replicationWithoutDefaults({
      ...sent,
      ...storedMemberSlots(state, memberSlots),
      delays: requestedDelays(sent.delays),
    }),
  check(target, { snapshot, state }) {
    if (changesFollowing(state, target)) requireReplication(snapshot, target);
    requireFreeSlotNames(target.replication?.slots ?? []);
  },
});

/** Whether upstreams or delays differ. Dropping the entries of removed members is no difference. */
function changesFollowing(state: ClusterState, target: ClusterSpec): boolean {
  const following = ({ upstreams = {}, delays = {} }: ReplicationSpec = {}) => [upstreams, delays];
  return [state.spec.replication, changedReplication(state, {})].every(
    (present) => !isSameJson(following(present), following(target.replication)),
  );
}

/** Release 0.4.0 stores no `false`, and below feature level 7 its absence means the same. */
function storedMemberSlots(
  { featureLevel }: Pick<ClusterState, "featureLevel">,
  memberSlots: boolean | null | undefined,
): Pick<ReplicationSpec, "memberSlots"> {
  return memberSlots == null || (!memberSlots && featureLevel < 7) ? {} : { memberSlots };
}

type Changes<T> = Readonly<Record<string, T | null>>;

/** Null removes an entry. */
export function changedReplication(
  { spec: { replication = {} }, members, featureLevel }: ClusterState,
  change: Pick<TopologyChange, "upstreams" | "delays" | "cloneRateMax" | "memberSlots">,
): ReplicationSpec {
  const { cloneRateMax: present, memberSlots, ...others } = replication;
  const cloneRateMax = change.cloneRateMax === undefined ? present : change.cloneRateMax;
  const merged = <T>(present: Readonly<Record<string, T>> = {}, changes: Changes<T> = {}) => {
    const isKnown = (name: string) =>
      Object.hasOwn(changes, name) || members.some((each) => each.name === name);
    const entries: readonly (readonly [string, T | null])[] = Object.entries({ ...present, ...changes });
    return Object.fromEntries(
      entries.filter((entry): entry is readonly [string, T] => entry[1] !== null && isKnown(entry[0])),
    );
  };
  return {
    ...others,
    ...(cloneRateMax == null ? {} : { cloneRateMax }),
    ...storedMemberSlots(
      { featureLevel },
      change.memberSlots === undefined ? memberSlots : change.memberSlots,
    ),
    upstreams: merged(replication.upstreams, change.upstreams),
    delays: merged(replication.delays, requestedDelays(change.delays)),
  };
}

type DelayRequest = Static<typeof DelaySchema>;

/** @throws {ApiProblem} 422 if a moment cannot be read. */
function requestedDelays<T extends DelayRequest | null>(
  delays: Readonly<Record<string, T>> = {},
): Readonly<Record<string, Delay | Extract<T, null>>> {
  return Object.fromEntries(
    Object.entries(delays).map(([name, delay]) => {
      if (delay === null) return [name, delay as Extract<T, null>];
      const { ms, until } = delay;
      if (until === undefined) return [name, { ms }];
      const wallMs = parseInstant(until);
      if (!wallMs.ok) throw contradiction(`delays.${name}.until`, `it ${wallMs.error}`);
      return [name, { ms, untilMs: wallMs.value }];
    }),
  );
}

export function describeDelays(delays: Delays = {}): Record<string, DelayRequest> {
  return Object.fromEntries(
    Object.entries(delays).map(([name, { ms, untilMs }]) => [
      name,
      { ms, ...(untilMs === undefined ? {} : { until: toInstant(untilMs) }) },
    ]),
  );
}

/** @throws {ApiProblem} 422 if members cannot follow each other like this, or if commits would have to wait for one that does not acknowledge. */
function requireReplication(snapshot: ClusterSnapshot, wanted: ClusterSpec): void {
  const { state } = snapshot;
  const { upstreams = {} } = wanted.replication ?? {};
  const after = { ...state, spec: wanted };
  const [whyNoDelays, whyNoUpstreams] = [whyNotDelays(state, wanted), whyNotUpstreams(after, upstreams)];
  if (whyNoDelays !== null) throw contradiction("delays", whyNoDelays);
  if (whyNoUpstreams !== null) throw contradiction("upstreams", whyNoUpstreams);
  requireAcknowledging(after, Object.keys(upstreams).length > 0 ? "upstreams" : "delays");
  requireMomentsAhead(snapshot, wanted);
}

/** A standby that reports no replay time is not checked. If it is past the moment, it stays where it is. */
function requireMomentsAhead(snapshot: ClusterSnapshot, wanted: ClusterSpec): void {
  for (const { id, name } of snapshot.state.members) {
    const untilMs = delayOf(wanted, name)?.untilMs;
    if (untilMs === undefined || untilMs === delayOf(snapshot.state.spec, name)?.untilMs) continue;
    const postgres = statusOf(snapshot, id)?.postgres;
    const late = postgres?.kind === "standby" ? postgres.late : undefined;
    if (late?.replayedAtMs == null || !hasPassed(late, untilMs)) continue;
    throw contradiction(
      `delays.${name}.until`,
      `${name} has replayed up to ${toInstant(late.replayedAtMs)} already, and cannot go back. Choose a later time, or restore a backup (docs/guide/backups.md)`,
    );
  }
}

/** @throws {ApiProblem} 422 if commits are to wait for more standbys than before, and delays or upstreams leave too few. */
export function requireRaisedQuorum(state: ClusterState, wanted: ClusterSpec): void {
  const { upstreams, delays } = wanted.replication ?? {};
  const isRaised = synchronousStandbysOf(wanted) > synchronousStandbysOf(state.spec);
  // New upstreams or delays are checked by their section, which names them as the cause.
  if (isRaised && Object.keys({ ...upstreams, ...delays }).length > 0 && !changesFollowing(state, wanted))
    requireAcknowledging({ ...state, spec: wanted }, "durability.synchronousStandbys");
}

/** @throws {ApiProblem} 422 if members would take one of these slots for their own, and drop it. */
function requireFreeSlotNames(names: readonly string[]): void {
  const taken = names.find(isMemberSlot);
  if (taken !== undefined)
    throw contradiction(
      `slots.${taken}`,
      `names that begin with '${MEMBER_SLOT_PREFIX}' are reserved for the members' own slots: choose another name`,
    );
}

function requireAcknowledging(after: ClusterState, field: string): void {
  const { reign, members, spec } = after;
  if (reign === null) return;
  const standbys = members.filter(
    (each) => each.kind === "data" && each.isLeaving !== true && each.id !== reign.primaryId,
  );
  const able = standbys.filter(
    (each) => !isCascaded(after, reign.primaryId, each) && !isNeverSynchronous(after, each),
  );
  const needed = synchronousStandbysOf(spec);
  if (able.length >= Math.min(needed, standbys.length)) return;
  throw contradiction(
    field,
    `a commit waits for ${needed} ${needed === 1 ? "standby" : "standbys"}, and only ${able.length} would stream from the primary directly and without delay. Add a standby, or require fewer ('guacamole topology set --synchronous-standbys N')`,
  );
}
