import { Elysia, type Static, t } from "elysia";
import type { MemberId } from "../../base/ids.ts";
import { formatPosition } from "../../base/lsn.ts";
import type { ExplainedLoss } from "../../cluster/failover/explained-loss.ts";
import { downForMs, pauseOf } from "../../cluster/failover/write-pause.ts";
import type { Member } from "../../cluster/member.ts";
import { isReceivingFrom } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import {
  type ClusterState,
  type FailoverRecord,
  memberById,
  memberName,
  type Reign,
  rulesOf,
} from "../../cluster/state.ts";
import { whyUnfit } from "../../cluster/status/fitness.ts";
import { explainArchive } from "../backup/describe-archive.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  readSnapshot,
  requireReign,
  seenPrimary,
  statusOf,
  writability,
} from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { firstStep } from "../http/first-step.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, notReadyProblem } from "../http/problem.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { type ChangeRequest, changeRequestOf, submit, wasAgreedBefore } from "../http/submit.ts";
import { describeStranded } from "../replication/describe-consumers.ts";
import { idempotent, namedMember } from "../status/cluster-routes.ts";
import { describeCohort, presentWayOut } from "../status/describe-cluster.ts";
import { unloggedDescriber } from "./describe-unlogged.ts";
import {
  type ExplanationDocument,
  ExplanationSchema,
  type FailoverDocument,
  FailoverRequestSchema,
  FailoverSchema,
} from "./failover-documents.ts";
import { formatLossOffer, type OfferedLoss, parseLossOffer } from "./loss-offer.ts";

/** How long a person may accept a loss after it was shown. */
const OFFER_MS = 300_000;

/** The history of the primary, what would happen if members were lost, and manual failovers. */
export function failoverRoutes(ports: ApiPorts) {
  const describeUnlogged = unloggedDescriber(ports);
  return new Elysia({ normalize: false })
    .get(
      "/v1/history",
      async ({ query }) => {
        const { state } = await readSnapshotWith(ports, query);
        return (state.failovers ?? []).toReversed().map((record) => describeFailover(ports, state, record));
      },
      {
        query: consistencyQuery,
        response: { 200: t.Array(FailoverSchema) },
        detail: describeShared("viewer", "failover", "List failovers and switchovers, newest first"),
      },
    )
    .get(
      "/v1/history/:number",
      async ({ params, query }) => {
        const { state } = await readSnapshotWith(ports, query);
        const record = state.failovers?.find(({ number }) => String(number) === params.number);
        if (record !== undefined) return describeFailover(ports, state, record);
        throw new ApiProblem({
          status: 404,
          code: "failover-unknown",
          detail: "No change of the primary has this number, or it is no longer stored.",
          hint: "'guacamole history list' shows the stored ones.",
        });
      },
      {
        params: t.Object({ number: t.String({ pattern: "^[0-9]{1,9}$", examples: ["1"] }) }),
        query: consistencyQuery,
        response: { 200: FailoverSchema },
        detail: describeShared(
          "viewer",
          "failover",
          "Show one failover or switchover: evidence, phases in milliseconds, positions, reasons",
        ),
      },
    )
    .get(
      "/v1/explain",
      async ({ query }) => {
        const snapshot = await readSnapshotWith(ports, query);
        return {
          ...describeExplanation(ports, snapshot, lostMembers(snapshot, query)),
          ...(await describeUnlogged(snapshot)),
        };
      },
      {
        query: t.Composite([
          consistencyQuery,
          t.Object({
            lost: t.Optional(t.String({ maxLength: 1_000, description: "Names of members, with commas" })),
            zone: t.Optional(t.String({ maxLength: 60, description: "All members of this zone" })),
          }),
        ]),
        response: { 200: ExplanationSchema },
        detail: describeRoute(
          "viewer",
          "failover",
          "Show what prevents a failover, or what would happen if members were lost",
          "Whether a failover would happen, to which member, how fast, and what might be lost. If none is possible: why, and what to do. `?lost=m1,m2` or `?zone=a`.",
        ),
      },
    )
    .post(
      "/v1/failover",
      async ({ body, request, headers, set }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "failover",
          headers["idempotency-key"] ?? null,
        );
        try {
          // A repeated request gets the first answer, even if the situation has changed.
          if (!(await wasAgreedBefore(ports, changeRequest))) await endReign(ports, changeRequest, body);
        } catch (error) {
          throw withLossOffer(ports, error);
        }
        set.status = 202;
        return describeExplanation(ports, readSnapshot(ports), []);
      },
      {
        body: FailoverRequestSchema,
        headers: idempotent,
        response: { 202: ExplanationSchema },
        detail: describeRoute(
          "operator",
          "failover",
          "Replace the primary by hand",
          "For a primary that no longer works; otherwise use a switchover. No acknowledged commit is lost, unless `acceptLoss` accepts a loss that was shown: it is valid for five minutes, and for that epoch, member and position only. If a loss could be accepted, the refusal (409) has it as `lossOffer`.",
        ),
      },
    );
}

/** Ends the primary's epoch. @throws {ApiProblem} if that would be unsafe or useless. */
async function endReign(
  ports: ApiPorts,
  changeRequest: ChangeRequest,
  { to, acceptLoss }: Static<typeof FailoverRequestSchema>,
): Promise<void> {
  const snapshot = readSnapshot(ports);
  const reign = requireReign(snapshot, "to replace");
  const preferred = to === undefined ? null : namedMember(snapshot.state, to);
  if (acceptLoss !== undefined) {
    const taken = readOffer(snapshot.state, acceptLoss);
    if (preferred !== null && preferred.id !== taken.memberId) throw otherOffer();
    await submit(ports, changeRequest, { kind: "accept-loss", ...taken });
    return;
  }
  if (reign.fence !== null) throw alreadyEnding(ports, snapshot);
  if (preferred !== null) refuseUnsuitable(snapshot, reign, preferred);
  refuseUnendable(snapshot, reign);
  await submit(ports, changeRequest, {
    kind: "fence",
    epoch: reign.epoch,
    reason: "operator",
    preferredId: preferred?.id ?? null,
    evidence: [],
    // A primary that works takes writes until the fence.
    detectionMs: writability(snapshot).isWritable
      ? 0
      : downForMs(snapshot.observations.get(reign.primaryId), snapshot.nowMs),
  });
}

/** Adds to a refusal the loss that a person could accept to get the failover all the same. */
function withLossOffer(ports: ApiPorts, error: unknown): unknown {
  if (!(error instanceof ApiProblem) || error.parts.status !== 409 || ports.consensus() === null)
    return error;
  const { lossOffer } = describeExplanation(ports, readSnapshot(ports), []);
  return lossOffer === null ? error : new ApiProblem({ ...error.parts, lossOffer });
}

function describeFailover(ports: ApiPorts, state: ClusterState, record: FailoverRecord): FailoverDocument {
  const { atMs, positions, phases, passedOver, evidence, ...rest } = record;
  return {
    ...rest,
    at: toInstant(atMs),
    pauseMs: pauseOf(state.failovers ?? [], record),
    reasonText: ports.reasonOf(record.reason)?.text ?? record.reason,
    evidence: [...evidence],
    phases: phases.map((each) => ({ ...each })),
    passedOver: passedOver.map((each) => ({ ...each })),
    positions: positions.map(({ member, position, hasPledged }) => ({
      member,
      position: position === null ? null : formatPosition(position),
      hasPledged,
    })),
  };
}

function lostMembers(
  snapshot: ClusterSnapshot,
  { lost, zone }: { readonly lost?: string | undefined; readonly zone?: string | undefined },
): readonly MemberId[] {
  const names = (lost ?? "").split(",").map((name) => name.trim());
  const named = names.filter((name) => name !== "").map((name) => namedMember(snapshot.state, name).id);
  if (zone === undefined) return named;
  const inZone = snapshot.state.members.filter(({ tags }) => tags.zone === zone).map(({ id }) => id);
  if (inZone.length === 0) {
    throw new ApiProblem({
      status: 409,
      code: "zone-unknown",
      detail: "No member is in this zone.",
      hint: "The tag `zone` sets where a member is: 'guacamole topology show'.",
    });
  }
  return [...new Set([...named, ...inZone])];
}

function describeExplanation(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  lostIds: readonly MemberId[],
): ExplanationDocument {
  const nameOf = (id: MemberId) => memberName(snapshot.state, id);
  const { reign } = snapshot.state;
  const explained = explainOf(ports, snapshot, lostIds);
  const words = explained.reason === null ? null : ports.reasonOf(explained.reason, explained.offer !== null);
  const { detectionMs, writableAfterMs, loss, outcome, reason, isMajorityLeft } = explained;
  const now = writability(snapshot);
  const isHeldNow = outcome === "held" && lostIds.length === 0 && reign?.fence === null && !now.isWritable;
  const stopped = isHeldNow ? `Not writable now: ${now.reason}. ` : "";
  return {
    lost: lostIds.map(nameOf),
    outcome,
    sentence: `${stopped}${sentenceOf(ports, snapshot, explained)}`,
    reason,
    reasonText: words?.text ?? null,
    wayOut: reason === "not-initialized" ? `${firstStep(snapshot)}.` : (words?.wayOut ?? null),
    isMajorityLeft,
    primary: reign === null ? null : nameOf(reign.primaryId),
    successor: explained.successorId === null ? null : nameOf(explained.successorId),
    cohort: explained.cohort === null ? null : describeCohort(snapshot, explained.cohort),
    passedOver: explained.passedOver.map((each) => ({
      member: nameOf(each.memberId),
      reason: each.reason,
    })),
    detectionMs,
    writableAfterMs,
    loss,
    lossOffer: lostIds.length === 0 ? describeOffer(ports, snapshot, explained) : null,
    archive: explainArchive(snapshot),
    consumersLost: describeStranded(snapshot),
    leader: describeLeader(ports, snapshot),
    ifLost:
      lostIds.length > 0
        ? []
        : snapshot.state.members.map(({ id, name }) => {
            const alone = explainOf(ports, snapshot, [id]);
            return { member: name, outcome: alone.outcome, sentence: sentenceOf(ports, snapshot, alone) };
          }),
    seenAgoMs: Object.fromEntries(
      [...snapshot.observations].map(([id, { statusAtMs }]) => [
        nameOf(id),
        Math.max(0, Math.round(snapshot.nowMs - statusAtMs)),
      ]),
    ),
  };
}

function explainOf(ports: ApiPorts, snapshot: ClusterSnapshot, lostIds: readonly MemberId[]): ExplainedLoss {
  const explained = ports.explain(new Set(lostIds));
  if (explained === null) throw notReadyProblem(ports);
  const { isWritable, reason } = writability(snapshot);
  const { reign, switchover } = snapshot.state;
  if (isWritable || reign === null || reign.fence !== null || lostIds.includes(reign.primaryId))
    return explained;
  // Writes that have stopped do not continue, whoever else is lost.
  const isDown = switchover === null && seenPrimary(snapshot) === null;
  const without = isDown ? ports.explain(new Set([...lostIds, reign.primaryId])) : null;
  if (without !== null && LASTING_HOLDS.has(without.reason)) return without;
  if (!isDown && explained.outcome === "commits-wait") return explained;
  return { ...explained, outcome: "commits-wait", reason: null, detail: reason };
}

/** Why a primary that is down is not replaced, whatever the standbys have. */
const LASTING_HOLDS: ReadonlySet<string | null> = new Set(["paused", "crash-loop", "majority-lost"]);

function sentenceOf(ports: ApiPorts, snapshot: ClusterSnapshot, explained: ExplainedLoss): string {
  const { outcome, reason, detail, successorId, writableAfterMs, loss } = explained;
  const because = detail === null ? "" : ` (${detail})`;
  const why = reason === null ? "" : `${ports.reasonOf(reason)?.text ?? reason}${because}`;
  switch (outcome) {
    case "no-primary":
      return "There is no primary yet.";
    case "goes-on":
      return `Writes continue${because}.`;
    case "commits-weaker":
      return "Writes continue with fewer copies of each commit.";
    case "commits-wait":
      return reason === null ? `Not writable now: ${detail}.` : `The primary stays, and commits wait: ${why}`;
    case "held":
      return `No automatic failover: ${why}`;
    case "failover": {
      const name = successorId === null ? "nobody" : memberName(snapshot.state, successorId);
      const lost = loss === null ? "no acknowledged commit is lost" : loss;
      return `${name} takes over; writes stop for about ${writableAfterMs} ms; ${lost}.`;
    }
  }
}

function describeLeader(ports: ApiPorts, snapshot: ClusterSnapshot): ExplanationDocument["leader"] {
  const { leaderId } = snapshot.raft;
  const leading = leaderId === null ? null : (statusOf(snapshot, leaderId)?.leading ?? null);
  if (leaderId === null || leading === null) return null;
  const { reason, text } = leading;
  return {
    by: memberName(snapshot.state, leaderId),
    reason,
    text,
    wayOut: presentWayOut(ports, snapshot, reason),
  };
}

// ---- accepting a loss of commits ------------------------------------------------------------------------------

function describeOffer(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  { offer, detail, reason }: ExplainedLoss,
): ExplanationDocument["lossOffer"] {
  const { reign } = snapshot.state;
  if (offer === null || reign === null || reign.fence === null) return null;
  const expiresAtMs = ports.clock.wallMs() + OFFER_MS;
  const { timeline, lsn } = offer.position;
  const loss = { epoch: reign.epoch, memberId: offer.memberId, position: { timeline, lsn }, expiresAtMs };
  const hasEveryCommit =
    reason === "successor-unfit" && rulesOf(reign).every(({ isLeased }) => isLeased !== true);
  return {
    token: formatLossOffer(loss, snapshot.state.authority.privateKeyPem),
    epoch: reign.epoch,
    member: memberName(snapshot.state, offer.memberId),
    position: formatPosition(offer.position),
    wouldLose: hasEveryCommit
      ? `no acknowledged commit, but ${detail}`
      : `every commit that was acknowledged after ${formatPosition(offer.position)}; no reachable member knows how many${detail === null ? "" : ` (${detail})`}${mayGoOn(snapshot, reign)}`,
    expiresAt: toInstant(expiresAtMs),
  };
}

/**
 * A warning if the old primary may continue to acknowledge writes: it needs no standby for that, and has not
 * confirmed its end. Otherwise nothing.
 */
function mayGoOn(snapshot: ClusterSnapshot, reign: Reign): string {
  const isAlone = rulesOf(reign).some(({ k, isLeased }) => k === 0 && isLeased !== true);
  const hasPledged = (statusOf(snapshot, reign.primaryId)?.promises.pledgedEpoch ?? 0) >= reign.epoch;
  if (!isAlone || hasPledged) return "";
  const name = memberName(snapshot.state, reign.primaryId);
  return `; ${name} needs no standby to acknowledge commits, and accepts writes until it learns of the failover: make sure that its host is down, or that no client can reach it`;
}

/** @throws {ApiProblem} 422 */
function readOffer({ authority }: ClusterState, token: string): OfferedLoss {
  const read = parseLossOffer(token, authority.privateKeyPem);
  if (read.ok) return read.value;
  throw new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `acceptLoss ${read.error}.`,
    hint: "'guacamole explain' shows a valid token if a loss can be accepted.",
  });
}

function otherOffer(): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "The accepted loss belongs to another member than the one that you named. Nothing was changed.",
    hint: "Leave `to` out, or check 'guacamole explain' again.",
  });
}

/**
 * The primary is not replaced for a member that could not be promoted. The member need not stream now: the failing
 * primary may be the cause.
 *
 * @throws {ApiProblem} 409 `member-unsuitable`
 */
function refuseUnsuitable(snapshot: ClusterSnapshot, reign: Reign, member: Member): void {
  const objection = objectionTo(snapshot, reign, member);
  if (objection === null) return;
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: `${member.name} ${objection}, so it cannot take over. Nothing was changed.`,
    hint: "If you name no member, the best standby is chosen. 'guacamole status' shows the roles.",
  });
}

/**
 * A primary that acknowledges commits alone stops when its member learns of the failover, or when its lease ends. If
 * standbys still stream from it although it is silent, neither happens. A failover would end these streams, and with
 * them the only sign that there are two primaries.
 *
 * @throws {ApiProblem} 409 `primary-still-runs`
 */
function refuseUnendable(snapshot: ClusterSnapshot, { primaryId, cohort, pendingCohort }: Reign): void {
  const isAlone = cohort.isLeased === true || pendingCohort?.isLeased === true;
  if (!isAlone || !isSilent(snapshot, primaryId)) return;
  const upstream = memberById(snapshot.state, primaryId)?.postgresAddress;
  const streaming = snapshot.state.members.filter(({ id }) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    const isStandby = postgres?.kind === "standby" && !isSilent(snapshot, id);
    return isStandby && upstream != null && isReceivingFrom(postgres, upstream);
  });
  if (streaming.length === 0) return;
  const name = memberName(snapshot.state, primaryId);
  const names = streaming.map((member) => member.name).join(", ");
  throw new ApiProblem({
    status: 409,
    code: "primary-still-runs",
    detail: `PostgreSQL on ${name} still runs (${names} received WAL from it just now), and acknowledges commits alone. Its member would not learn of a failover, so there would be two primaries. Nothing was changed.`,
    hint: `If its supervisor runs, it stops PostgreSQL within seconds, when the lease ends. Otherwise stop PostgreSQL on its host: start guacamole there, run 'pg_ctl -m immediate stop', or switch the host off. Then another member takes over automatically.`,
  });
}

function isSilent(snapshot: ClusterSnapshot, id: MemberId): boolean {
  if (id === snapshot.selfId) return false;
  const heardAtMs = snapshot.observations.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY;
  return isUnreachable(snapshot, id) || snapshot.nowMs - heardAtMs >= snapshot.state.spec.timing.suspectMs;
}

/** The end of a sentence that starts with the member's name. */
function objectionTo(snapshot: ClusterSnapshot, { primaryId }: Reign, member: Member): string | null {
  const { id, kind, isLeaving, stopped } = member;
  if (id === primaryId) return "is the primary";
  if (kind === "witness") return "has no PostgreSQL";
  const never = whyNeverPrimary(snapshot.state.spec, member) ?? whyUnfit(snapshot, statusOf(snapshot, id));
  if (never !== null) return never;
  if (isLeaving) return "is being removed";
  if (stopped !== undefined) return "was stopped by an operator";
  return isUnreachable(snapshot, id) ? "cannot be reached" : null;
}

function alreadyEnding(ports: ApiPorts, snapshot: ClusterSnapshot): ApiProblem {
  const { sentence, wayOut } = describeExplanation(ports, snapshot, []);
  return new ApiProblem({
    status: 409,
    code: "stale-epoch",
    detail: `The primary is being replaced already. ${sentence}`,
    ...(wayOut === null ? {} : { hint: wayOut }),
  });
}
