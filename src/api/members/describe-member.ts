/** Builds the API's document for one member, from the cluster state and the member's status. */

import { assertAllFieldsHandled, unreachable } from "../../base/assert.ts";
import { formatPosition } from "../../base/lsn.ts";
import { isSameAddress } from "../../base/same-address.ts";
import type { HookResult } from "../../cluster/failover/hooks-status.ts";
import type { Member, MemberTags } from "../../cluster/member.ts";
import { WHY_HOST_SHUT_DOWN } from "../../cluster/members/host-shutdown.ts";
import { type MemberStatus, positionOf } from "../../cluster/observation.ts";
import { isUnfencedPrimary } from "../../cluster/safety/writable.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  type ClusterSnapshot,
  hasOpenStream,
  isStatusOutdated,
  lacksStatusWithoutLeader,
  lagOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { pendingCancelHoldOf } from "../failover/describe-cancel-hold.ts";
import { toInstant } from "../http/instant.ts";
import { describeMemberPooler, poolerStatusOf } from "../pooler/describe-pooler.ts";
import type { HooksDocument, MemberDocument } from "./member-documents.ts";

export function roleOf(snapshot: ClusterSnapshot, member: Member): MemberDocument["role"] {
  if (member.kind === "witness") return "witness";
  if (snapshot.state.reign?.primaryId === member.id) return "primary";
  return snapshot.state.initialization === null ? "none" : "standby";
}

export function describeMember(snapshot: ClusterSnapshot, member: Member): MemberDocument {
  const { state } = snapshot;
  const status = statusOf(snapshot, member.id);
  const observation = snapshot.observations.get(member.id);
  const isSelf = member.id === snapshot.selfId;
  const postgres = status?.postgres;
  const hasTimeline =
    postgres?.kind === "primary" || postgres?.kind === "standby" || postgres?.kind === "stopped";
  const position = postgres === undefined ? null : positionOf(postgres);
  const upstream = postgres?.kind === "standby" ? (postgres.walReceiver?.upstream ?? null) : null;
  const isReachable = !isStatusOutdated(snapshot, member.id);
  const lag = isReachable ? lagOf(snapshot, status) : null;
  const pooler = poolerStatusOf(snapshot, member.id);
  const pendingCancelHold = pendingCancelHoldOf(state, status);
  return {
    id: member.id,
    name: member.name,
    kind: member.kind,
    role: roleOf(snapshot, member),
    state: stateOf(snapshot, member, status),
    timeline: hasTimeline ? postgres.timeline : null,
    position: position === null ? null : formatPosition(position),
    lagBytes: lag?.receivedBytes ?? null,
    replayLagBytes: lag?.replayedBytes ?? null,
    replayLagMs: lag?.replayedMs ?? null,
    upstream,
    follows: state.members.find((each) => isSameAddress(each.postgresAddress, upstream ?? ""))?.name ?? null,
    ...describeReason(snapshot, member, status),
    isLeader: snapshot.raft.leaderId === member.id,
    isVoter: snapshot.raft.voterIds.includes(member.id),
    ...describeVote(snapshot, member),
    stopped: describeStop(snapshot.state, member),
    isConnected: isSelf ? true : (observation?.isConnected ?? null),
    ...(hasOpenStream(snapshot, member.id) ? { hasOpenStream: true as const } : {}),
    isInCohort: snapshot.state.reign?.cohort.standbyIds.includes(member.id) ?? false,
    seenAgoMs: isSelf
      ? 0
      : observation === undefined
        ? null
        : Math.max(0, Math.round(snapshot.nowMs - observation.statusAtMs)),
    pledgedEpoch: status?.promises.pledgedEpoch ?? null,
    apiAddress: member.apiAddress,
    peerAddress: member.peerAddress,
    postgresAddress: member.postgresAddress,
    tags: describeTags(member.tags),
    data: member.data,
    hooks: describeHooks(status),
    work: status?.work ?? null,
    pendingRestart: [...(status?.pendingRestart ?? [])],
    ...(status?.cancelHold && { holdsCancels: status.cancelHold.isLoaded }),
    ...(pendingCancelHold && { pendingCancelHold }),
    certificates: describeCertificates(status),
    syslog: status?.syslog === undefined ? null : { ...status.syslog },
    ...(isReachable && status?.cache !== undefined ? { cache: status.cache } : {}),
    postgresVersion: isReachable && postgres !== undefined && "version" in postgres ? postgres.version : null,
    installedPostgresVersion: isReachable ? (status?.installedVersion ?? null) : null,
    version: status?.version ?? null,
    release: status?.release ?? null,
    supervisor:
      status?.supervisor === undefined
        ? null
        : { release: status.supervisor.release, whyKept: status.supervisor.whyKept ?? null },
    ...(pooler === null ? {} : { pooler: describeMemberPooler(pooler) }),
  };
}

function describeReason(
  snapshot: ClusterSnapshot,
  { id }: Member,
  status: MemberStatus | null,
): Pick<MemberDocument, "reason" | "detail"> {
  if (lacksStatusWithoutLeader(snapshot, id)) {
    const connection = snapshot.observations.has(id) ? "connected, but " : "";
    return { reason: null, detail: `${connection}no status arrives without a Raft leader` };
  }
  if (status?.ending !== undefined) return { reason: "shutdown", detail: WHY_HOST_SHUT_DOWN };
  return { reason: status?.reason ?? null, detail: status?.detail ?? null };
}

/**
 * Describes an operator's stop of the member's PostgreSQL, or returns null if there is none. The operator is
 * shown by the token's name if it has one.
 */
export function describeStop({ tokens }: ClusterState, { stopped }: Member): MemberDocument["stopped"] {
  if (stopped === undefined) return null;
  const { by, atMs, reason = null, isHostAway = false } = stopped;
  return {
    by: tokens.find(({ id }) => id === by)?.name ?? by,
    at: toInstant(atMs),
    reason,
    isHostAway,
  };
}

function describeCertificates(status: MemberStatus | null): MemberDocument["certificates"] {
  const certificates = status?.certificates;
  if (certificates === undefined) return null;
  return {
    memberEndsAt: toInstant(certificates.memberEndsAtMs),
    apiEndsAt: toInstant(certificates.apiEndsAtMs),
    postgresEndsAt: toInstant(certificates.postgres?.shown?.endsAtMs ?? certificates.memberEndsAtMs),
    authorityEndsAt: toInstant(certificates.authorityEndsAtMs),
    problems: [...certificates.problems],
    issuer: certificates.issuer ?? null,
    trusted: [...(certificates.trusted ?? [])],
  };
}

function describeHooks(status: MemberStatus | null): MemberDocument["hooks"] {
  const hooks = status?.hooks;
  if (hooks === undefined) return null;
  const { guardsSwitchover, last } = hooks;
  return { guardsSwitchover, last: last === null ? null : describeHookResult(last) };
}

function describeHookResult({ hook, isOk, attempts = 1, detail, atMs }: HookResult) {
  return { hook, isOk, attempts, detail, at: toInstant(atMs) };
}

/**
 * Describes the hooks of all members, each member's in the order in which they run. Members that report no
 * hooks are left out.
 */
export function describeAllHooks(snapshot: ClusterSnapshot): HooksDocument {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const { named: configuredHooks = [], results = [] } = statusOf(snapshot, id)?.hooks ?? {};
    return configuredHooks.map((each) => {
      const last = results.find(({ hook }) => hook === each.hook);
      return { member: name, ...each, last: last === undefined ? null : describeHookResult(last) };
    });
  });
}

/**
 * Describes a member's tags. An unset tag shows its default, except `isNoLoadBalance` and `custom`, which are
 * left out.
 */
export function describeTags({
  failoverPriority,
  isNoFailover,
  isNoSync,
  isCloneSource,
  zone,
  isNoLoadBalance,
  custom = {},
  ...rest
}: MemberTags) {
  assertAllFieldsHandled(rest);
  return {
    failoverPriority,
    isNoFailover,
    isNoSync: isNoSync ?? false,
    isCloneSource: isCloneSource ?? false,
    zone: zone ?? null,
    ...(isNoLoadBalance === true ? { isNoLoadBalance } : {}),
    ...(Object.keys(custom).length === 0 ? {} : { custom: { ...custom } }),
  };
}

type Vote = Pick<MemberDocument, "vote" | "voting" | "isLeaving" | "isCaughtUp" | "matchLag">;

/** Describes a member's role in the Raft group. Only the leader knows how far the member has caught up. */
function describeVote({ raft, selfId }: ClusterSnapshot, { id, voting, isLeaving }: Member): Vote {
  const isLearner = [...raft.config.learners, ...raft.config.learnersNext].includes(id);
  const isAnsweringLeader = raft.role === "leader" && id === selfId;
  const follower = raft.followers.find((each) => each.id === id);
  return {
    vote: raft.voterIds.includes(id) ? "voter" : isLearner ? "learner" : "none",
    voting: voting ?? "auto",
    isLeaving: isLeaving ?? false,
    isCaughtUp: isAnsweringLeader ? true : (follower?.isCaughtUp ?? null),
    matchLag: isAnsweringLeader
      ? 0
      : follower === undefined
        ? null
        : Math.max(0, raft.lastIndex - follower.matchIndex),
  };
}

const WORK_STATES = {
  initdb: "initializing",
  "taking-over": "initializing",
  clone: "cloning",
  rewind: "rewinding",
  start: "starting",
  stop: "stopping",
} as const;

/** Returns a member's state as one word, such as `streaming`. */
export function stateOf(snapshot: ClusterSnapshot, member: Member, status: MemberStatus | null): string {
  if (status === null || lacksStatusWithoutLeader(snapshot, member.id)) return "unknown";
  if (isStatusOutdated(snapshot, member.id)) return "unreachable";
  if (status.work !== null) return WORK_STATES[status.work.kind];
  const { postgres } = status;
  const { reign } = snapshot.state;
  const isChosenPrimary = reign?.primaryId === member.id;
  switch (postgres.kind) {
    case "unknown":
      return "unknown";
    case "witness":
      return "voting";
    case "absent":
      return "empty";
    case "foreign":
      return "foreign-data";
    case "stopped":
      return "stopped";
    case "starting":
      return "starting";
    case "unresponsive":
      return "unresponsive";
    case "standby":
      if (isChosenPrimary && reign?.fence === null) return "promoting";
      if (postgres.whyShut !== undefined) return "starting";
      if (postgres.damagedAtLsn !== undefined) return "not-streaming";
      if (postgres.late !== undefined && postgres.walReceiver?.status !== "streaming") return "delayed";
      return postgres.walReceiver?.status ?? "not-streaming";
    case "primary":
      if (!isChosenPrimary) return "superseded";
      return isUnfencedPrimary(reign, status) ? "running" : "fenced";
    default:
      return unreachable(postgres);
  }
}
