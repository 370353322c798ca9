import { type Static, t } from "elysia";
import type { MemberId } from "../../base/ids.ts";
import { comparePositions, formatPosition } from "../../base/lsn.ts";
import type { ChangeOf } from "../../cluster/applied.ts";
import type { Change } from "../../cluster/command.ts";
import { failoverBasisOf } from "../../cluster/failover/timeouts.ts";
import { writeDowntimeMsOf } from "../../cluster/failover/write-downtime.ts";
import type { Member } from "../../cluster/member.ts";
import { type ClusterState, type FailoverRecord, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, leaderViewOf } from "../../decision/cluster-snapshot.ts";
import { impactOf } from "../../decision/failover/impact.ts";
import { manualFailover } from "../../decision/failover/manual-failover.ts";
import { choicesOf, warningsOf } from "../../decision/failover/offer-loss.ts";
import { predictLoss } from "../../decision/failover/prediction.ts";
import { isReason, REASONS } from "../../decision/reasons.ts";
import { describeAuthor } from "../http/describe-operation.ts";
import { command, read } from "../http/endpoint.ts";
import { impactDocumentOf } from "../http/impact-document.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict, invalidInput, notFound } from "../http/problem.ts";
import { readSnapshot, requireEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { describeCancelledLoss } from "./describe-cancel-hold.ts";
import { describeExplanation } from "./describe-explanation.ts";
import {
  type ExplanationDocument,
  ExplanationSchema,
  type FailoverDocument,
  FailoverRequestSchema,
  FailoverSchema,
} from "./failover-documents.ts";
import { lookUpImpactFacts } from "./look-up-impact.ts";
import { type OfferedLoss, parseLossOffer, warningDigestOf } from "./loss-offer.ts";

/**
 * Declares the endpoints for the failover history, for predicting the loss of members, and for manual
 * failovers.
 */
export function failoverRoutes() {
  return [
    read("GET /v1/history", {
      scope: "viewer",
      group: "failover",
      summary: "List failovers and switchovers, newest first",
      answers: { 200: t.Array(FailoverSchema) },
      show: ({ state }) =>
        (state.failovers ?? []).toReversed().map((record) => describeFailover(state, record)),
    }),
    read("GET /v1/history/:number", {
      scope: "viewer",
      group: "failover",
      summary: "Show one failover or switchover: evidence, phases in milliseconds, positions, reasons",
      params: { number: t.String({ pattern: "^[0-9]{1,9}$", examples: ["1"] }) },
      answers: { 200: FailoverSchema },
      show({ state, params }) {
        const record = state.failovers?.find(({ number }) => String(number) === params.number);
        if (record !== undefined) return describeFailover(state, record);
        throw notFound(
          "failover-unknown",
          "No failover or switchover has this number, or it is no longer stored.",
          "'guacamole history list' shows the stored ones.",
        );
      },
    }),
    read("GET /v1/explain", {
      scope: "viewer",
      group: "failover",
      summary: "Show what blocks a failover, or predict the effect of losing members",
      description:
        "Whether a failover would happen, to which member, the downtime (RTO), and the possible data loss (RPO). If none is possible: why, and what to do. `?lost=m1,m2` or `?zone=a`.",
      query: {
        lost: t.Optional(t.String({ maxLength: 1_000, description: "Lost members, separated by commas" })),
        zone: t.Optional(t.String({ maxLength: 60, description: "A zone whose members are all lost" })),
      },
      answers: { 200: ExplanationSchema },
      show: async ({ ports, snapshot, query }) => ({
        ...describeExplanation(snapshot, lostMembers(snapshot, query)),
        ...(await describeSwitchoverImpact(ports, snapshot)),
      }),
    }),
    command("POST /v1/failover", {
      scope: "operator",
      group: "failover",
      summary: "Manual failover: replace a failed primary",
      description:
        "For a primary that no longer works; otherwise use a switchover. No acknowledged commit is lost, unless you accept that. If a failover is possible only with data loss, the refusal (409) describes it in `lossOffer`. Send that offer's token as `acceptLoss`. It is valid for five minutes, only for that epoch and WAL position, and only while no better member has returned. `to` may name one of the offer's `alternatives` that can take over.",
      body: FailoverRequestSchema,
      answers: { 202: ExplanationSchema },
      repeatAs: "failover",
      change: ({ snapshot, body }) => manualFailoverCommand(snapshot, body),
      explainRefusal: withLossOffer,
      show: ({ snapshot }) => describeExplanation(snapshot, []),
    }),
  ];
}

/**
 * How long the facts about a switchover's impact are cached, so that a program that polls does not cause new
 * queries each time.
 */
const FACTS_CACHE_MS = 3_000;

async function describeSwitchoverImpact(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<Pick<ExplanationDocument, "unlogged" | "price">> {
  if (snapshot.state.reign === null) return {};
  const change = { kind: "switchover" } as const;
  const facts = await lookUpImpactFacts(ports, snapshot, change, FACTS_CACHE_MS);
  const { unlogged } = facts;
  return {
    price: impactDocumentOf(impactOf(leaderViewOf(snapshot), change, facts)),
    unlogged: unlogged && {
      count: unlogged.count,
      first: [...unlogged.first],
      unreadDatabases: unlogged.unreadDatabases,
    },
  };
}

/**
 * Returns the command for a manual failover: a fence, or the acceptance of a data loss that was offered.
 * @throws {ApiProblem} if the failover would be unsafe or useless.
 */
function manualFailoverCommand(
  snapshot: ClusterSnapshot,
  { to, acceptLoss }: Static<typeof FailoverRequestSchema>,
): Change {
  const reign = requireEpochState(snapshot, "to replace");
  const preferred = to === undefined ? null : requireMemberNamed(snapshot.state, to);
  if (acceptLoss !== undefined)
    return {
      kind: "accept-loss",
      ...lossToAccept(snapshot, requireLossOffer(snapshot.state, acceptLoss), preferred),
    };
  if (reign.fence !== null) throw alreadyFencedProblem(snapshot);
  const decision = manualFailover(snapshot, reign, preferred);
  if (decision.ok) return decision.value;
  throw decision.error.kind === "unsuitable"
    ? unsuitableProblem(decision.error.why)
    : primaryStillRunsProblem(memberName(snapshot.state, reign.primaryId), decision.error.streaming);
}

/**
 * Returns the loss to accept for the named member, or else for the token's. A token lasts for minutes, in which a member
 * with more commits may have returned, so it is checked against the present offer.
 * @throws {ApiProblem} if another member would lose less, or if the failover goes on without consent.
 */
function lossToAccept(
  snapshot: ClusterSnapshot,
  { warningDigest, ...shown }: OfferedLoss,
  named: Member | null,
): Omit<ChangeOf<"accept-loss">, "kind"> {
  const { state } = snapshot;
  // The state refuses such a token with its own reason.
  if (shown.epoch !== state.reign?.epoch || shown.expiresAtMs < snapshot.nowWallMs) return shown;
  const { offer } = predictLoss(snapshot, []);
  if (offer === null) {
    const { sentence, wayOut } = describeExplanation(snapshot, []);
    throw conflict("stale-loss", `There is no loss to accept now. ${sentence} Nothing was changed.`, wayOut);
  }
  if ((warningDigestOf(offer) ?? warningDigest) !== warningDigest)
    throw conflict(
      "stale-loss",
      "The members that have or may have more commits have changed since this loss was shown. Nothing was changed.",
      "Check 'guacamole explain', and decide again.",
    );
  const wantedId = named?.id ?? shown.memberId;
  const position = choicesOf(offer).find(({ memberId }) => memberId === wantedId)?.position;
  if (position == null)
    throw conflict(
      wantedId === shown.memberId ? "stale-loss" : "member-unsuitable",
      `${memberName(state, wantedId)} cannot be promoted, or would lose more than ${memberName(state, offer.memberId)}. Nothing was changed.`,
      "Check 'guacamole explain', and accept the loss that it shows.",
    );
  const consent = { ...shown, warnedOf: warningsOf(offer) };
  if (wantedId === shown.memberId) return consent;
  if (comparePositions(position, shown.position) < 0)
    throw conflict(
      "stale-loss",
      `${memberName(state, wantedId)} has less WAL than the token names. Nothing was changed.`,
      "Check 'guacamole explain', and accept the loss that it shows.",
    );
  return { ...consent, memberId: wantedId, position: { timeline: position.timeline, lsn: position.lsn } };
}

/** Adds to a refusal the data loss that an operator could accept to get the failover anyway. */
function withLossOffer(problem: ApiProblem, ports: ApiPorts): ApiProblem {
  if (problem.parts.status !== 409 || ports.consensus() === null) return problem;
  const { lossOffer } = describeExplanation(readSnapshot(ports), []);
  return lossOffer === null ? problem : new ApiProblem({ ...problem.parts, lossOffer });
}

export function describeFailover(state: ClusterState, record: FailoverRecord): FailoverDocument {
  const {
    atMs,
    positions,
    phases,
    passedOver,
    evidence,
    lost,
    guaranteed: _guaranteed,
    hadCancelHold: _hadCancelHold,
    ...rest
  } = record;
  const cancelledLoss = describeCancelledLoss(record);
  return {
    ...rest,
    ...(cancelledLoss === null ? {} : { cancelledLoss }),
    ...describeAuthor(state, record.by),
    at: toInstant(atMs),
    pauseMs: writeDowntimeMsOf(state.failovers ?? [], record),
    reasonText: isReason(record.reason) ? REASONS[record.reason] : record.reason,
    basis: failoverBasisOf(record),
    evidence: [...evidence],
    ...(lost && {
      lost: {
        emptied: { ...lost.emptied, first: [...lost.emptied.first] },
        slots: lost.slots && [...lost.slots],
      },
    }),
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
  const namedIds = names
    .filter((name) => name !== "")
    .map((name) => requireMemberNamed(snapshot.state, name).id);
  if (zone === undefined) return namedIds;
  const idsInZone = snapshot.state.members.filter(({ tags }) => tags.zone === zone).map(({ id }) => id);
  if (idsInZone.length === 0) {
    throw conflict(
      "zone-unknown",
      "No member is in this zone.",
      "The tag `zone` sets where a member is: 'guacamole topology show'.",
    );
  }
  return [...new Set([...namedIds, ...idsInZone])];
}

/** Parses and verifies the token of a loss offer. @throws {ApiProblem} 422 if the token is not valid. */
function requireLossOffer({ authority }: ClusterState, token: string): OfferedLoss {
  const parsed = parseLossOffer(token, authority.privateKeyPem);
  if (parsed.ok) return parsed.value;
  throw invalidInput(
    `acceptLoss ${parsed.error}.`,
    "'guacamole explain' shows a valid token if a loss can be accepted.",
  );
}

function unsuitableProblem(why: string): ApiProblem {
  return conflict(
    "member-unsuitable",
    `${why}, so it cannot take over. Nothing was changed.`,
    "If you name no member, the best standby is chosen. 'guacamole status' shows the roles.",
  );
}

function primaryStillRunsProblem(name: string, streaming: readonly Member[]): ApiProblem {
  const names = streaming.map((member) => member.name).join(", ");
  return conflict(
    "primary-still-runs",
    `PostgreSQL on ${name} still runs (${names} received WAL from it just now), and acknowledges commits alone. guacamole on that host would not learn of a failover, so there would be two primaries. Nothing was changed.`,
    `If its supervisor runs, it stops PostgreSQL within seconds, when the lease ends. Otherwise stop PostgreSQL on its host: start guacamole there, run 'pg_ctl -m immediate stop', or switch the host off. Then another member takes over automatically.`,
  );
}

function alreadyFencedProblem(snapshot: ClusterSnapshot): ApiProblem {
  const { sentence, wayOut } = describeExplanation(snapshot, []);
  return conflict("stale-epoch", `The primary is being replaced already. ${sentence}`, wayOut);
}
