import { Elysia, t } from "elysia";
import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import type { Member } from "../../cluster/member.ts";
import { upstreamChoice } from "../../cluster/replication/upstreams.ts";
import {
  type ClusterSpec,
  DEFAULT_ASYNC,
  DEFAULT_QUORUM,
  type Durability,
  failoverOf,
  quorumWithoutDefaults,
  replicationWithoutDefaults,
} from "../../cluster/spec/spec.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { changeSpec } from "../http/change-spec.ts";
import { type ClusterSnapshot, readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { changeRequestOf, submit } from "../http/submit.ts";
import { describeMember, describeTags, roleOf } from "../members/describe-member.ts";
import {
  changedReplication,
  describeDelays,
  requireRaisedQuorum,
  requireReplication,
} from "../replication/replication-checks.ts";
import { BreakGlassPolicyChangeSchema, BreakGlassPolicySchema } from "../roles/break-glass-documents.ts";
import { idempotent } from "../status/cluster-routes.ts";
import { describeCohort } from "../status/describe-cluster.ts";
import {
  changedBreakGlass,
  changedTiming,
  describeBreakGlassPolicy,
  effectiveTiming,
  requireEnoughStandbys,
  requireSoundTiming,
} from "./policy-checks.ts";
import {
  PauseRequestSchema,
  type PausesDocument,
  PausesSchema,
  type TopologyChange,
  TopologyChangeSchema,
  type TopologyDocument,
  TopologySchema,
} from "./policy-documents.ts";

/** Durability, failover settings, and pauses of automatic failover. */
export function policyRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/topology",
      async ({ query, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeTopology(snapshot);
      },
      {
        query: consistencyQuery,
        response: { 200: TopologySchema },
        detail: describeShared(
          "viewer",
          "cluster",
          "Show which standby follows which server, and the durability settings",
        ),
      },
    )
    .patch(
      "/v1/topology",
      async ({ body, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: "topology" };
        await changeSpec(ports, asked, async (seen, generation) => ({
          change: { kind: "change-spec", generation, spec: changedSpec(seen, body) },
          told: null,
        }));
        const snapshot = readSnapshot(ports);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeTopology(snapshot);
      },
      {
        body: TopologyChangeSchema,
        headers: specChangeHeaders,
        response: { 200: TopologySchema },
        detail: describeRoute(
          "operator",
          "cluster",
          "Change durability and failover settings, and who follows whom",
          "The fields that are sent change. Without If-Match, the change is made again if somebody else was faster. With `async` durability a failover can lose acknowledged commits: `notice` says how many.",
        ),
      },
    )
    .get(
      "/v1/access/break-glass/policy",
      async ({ query, set }) => {
        const { state } = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(state);
        return { generation: state.generation, ...describeBreakGlassPolicy(state.spec) };
      },
      {
        query: consistencyQuery,
        response: { 200: BreakGlassPolicySchema },
        detail: describeShared("viewer", "break-glass", "Show the policy for break-glass access"),
      },
    )
    .patch(
      "/v1/access/break-glass/policy",
      async ({ body, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: "break-glass-policy" };
        await changeSpec(ports, asked, async ({ state }, generation) => ({
          change: {
            kind: "change-spec",
            generation,
            spec: { ...state.spec, breakGlass: changedBreakGlass(state.spec, body) },
          },
          told: null,
        }));
        const now = readSnapshot(ports).state;
        set.headers["etag"] = etagOf(now);
        return { generation: now.generation, ...describeBreakGlassPolicy(now.spec) };
      },
      {
        body: BreakGlassPolicyChangeSchema,
        headers: specChangeHeaders,
        response: { 200: BreakGlassPolicySchema },
        detail: describeRoute(
          "admin",
          "break-glass",
          "Change the policy for break-glass access",
          "The fields that are sent change, for later requests.",
        ),
      },
    )
    .get("/v1/pause", async ({ query }) => describePauses((await readSnapshotWith(ports, query)).state), {
      query: consistencyQuery,
      response: { 200: PausesSchema },
      detail: describeShared("viewer", "failover", "List the reasons why automatic failover is paused"),
    })
    .post(
      "/v1/pause",
      async ({ body, request, headers, set }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "pause",
          headers["idempotency-key"] ?? null,
        );
        await submit(ports, changeRequest, { kind: "pause", reason: body.reason });
        set.status = 201;
        return describePauses(readSnapshot(ports).state);
      },
      {
        body: PauseRequestSchema,
        headers: idempotent,
        response: { 201: PausesSchema },
        detail: describeRoute(
          "operator",
          "failover",
          "Pause automatic failover",
          "Until every reason is removed. Switchovers and manual failovers still work.",
        ),
      },
    )
    .delete(
      "/v1/pause",
      async ({ query, request, headers }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "resume",
          headers["idempotency-key"] ?? null,
        );
        await submit(ports, changeRequest, { kind: "resume", reason: query.reason ?? null });
        return describePauses(readSnapshot(ports).state);
      },
      {
        query: t.Object({
          reason: t.Optional(t.String({ maxLength: 200, description: "This one only; absent: all" })),
        }),
        headers: idempotent,
        response: { 200: PausesSchema },
        detail: describeRoute("operator", "failover", "Resume automatic failover: remove one reason, or all"),
      },
    );
}

/** @throws {ApiProblem} 422 if the result would contradict itself, with the fields. */
function changedSpec(snapshot: ClusterSnapshot, change: TopologyChange): ClusterSpec {
  const { state } = snapshot;
  const { spec } = state;
  const timing = changedTiming(spec.timing, change.timing);
  requireSoundTiming(timing);
  const durability = changedDurability(spec.durability, change.durability);
  if (change.durability !== undefined) requireEnoughStandbys(state, durability);
  const failover = { ...failoverOf(spec), ...change.failover };
  const { replication: _replication, ...others } = spec;
  const changed = { ...others, durability, timing, ...(change.failover === undefined ? {} : { failover }) };
  const wanted = changedReplication(state, change);
  const target = { ...spec, durability, replication: wanted };
  if (change.upstreams !== undefined || change.delays !== undefined) requireReplication(snapshot, target);
  requireRaisedQuorum(state, target);
  const replicated = replicationWithoutDefaults(wanted);
  return replicated === null ? changed : { ...changed, replication: replicated };
}

/** Fields that are not sent keep their value. A change of the mode starts from that mode's defaults. */
function changedDurability(present: Durability, change: TopologyChange["durability"]): Durability {
  if (change === undefined) return present;
  if (change.mode === "async") return { ...(present.mode === "async" ? present : DEFAULT_ASYNC), ...change };
  return quorumWithoutDefaults({ ...(present.mode === "quorum" ? present : DEFAULT_QUORUM), ...change });
}

function describeTopology(snapshot: ClusterSnapshot): TopologyDocument {
  const { reign, spec, members, generation } = snapshot.state;
  return {
    generation,
    durability: { ...spec.durability },
    failover: { ...failoverOf(spec) },
    timing: effectiveTiming(snapshot.state),
    cloneRateMax: spec.replication?.cloneRateMax ?? null,
    memberSlots: spec.replication?.memberSlots ?? false,
    notice: noticeOf(spec, members),
    primary: reign === null ? null : memberName(snapshot.state, reign.primaryId),
    cohort: reign === null ? null : describeCohort(snapshot, reign.cohort),
    isChanging:
      reign !== null &&
      (reign.pendingCohort !== null ||
        (reign.cohort.isLeased === true && snapshot.state.spec.durability.mode !== "async")),
    members: members.map((member) => {
      const { upstream, follows, isInCohort } = describeMember(snapshot, member);
      return {
        name: member.name,
        role: roleOf(snapshot, member),
        upstream,
        follows,
        configuredUpstream: upstreamChoice(spec, member.name) ?? "primary",
        delay: describeDelays(spec.replication?.delays)[member.name] ?? null,
        isInCohort,
        ...describeTags(member.tags),
      };
    }),
  };
}

/** The disadvantages of a durability setting; null if there are none. */
function noticeOf(spec: ClusterSpec, members: readonly Member[]): string | null {
  const { durability } = spec;
  if (durability.mode === "async") {
    return `A failover may lose acknowledged commits that the new primary has not received. A standby that is known to lack more than ${durability.maxLagBytes} bytes of WAL is not promoted automatically.`;
  }
  // Minus one, the primary.
  const standbys =
    members.filter((each) => each.kind === "data" && !isNeverSynchronous({ spec }, each)).length - 1;
  const isNoneSpare = standbys > 0 && durability.synchronousStandbys >= standbys;
  const notices = [
    durability.onQuorumLoss === "block" && isNoneSpare
      ? `Each commit waits for ${standbys === 1 ? "the only standby" : `all ${standbys} standbys`}: if one fails, writes stop until it is back. 'guacamole topology set --on-quorum-loss degrade' lets them continue with fewer copies.`
      : "",
    durability.onQuorumLoss === "degrade"
      ? "With too few standbys left, commits are acknowledged with fewer copies, and only a member that has such a copy can take over."
      : "",
    durability.staleReads === "refuse"
      ? "A primary that is cut off from the majority stops, so it does not answer reads either."
      : "",
  ].filter((notice) => notice !== "");
  return notices.length === 0 ? null : notices.join(" ");
}

function describePauses({ pauses = [] }: ClusterState): PausesDocument {
  return pauses.map(({ reason, by, atMs }) => ({ reason, by, since: toInstant(atMs) }));
}
