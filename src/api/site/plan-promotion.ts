/**
 * Works out what a site would lose if it were promoted now, from what its members see when they are asked.
 */

import { renderBytes } from "../../base/byte-size.ts";
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { formatPosition, type Lsn, type Position } from "../../base/lsn.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { compareWal, type EpochPosition, epochOfTimeline } from "../../cluster/safety/timelines.ts";
import { SURVEY_SOURCE, WAL_END } from "../../cluster/site/calls.ts";
import { differingSiteDataOf, hasSiteData } from "../../cluster/site/site-major.ts";
import { sourceOf } from "../../cluster/site/source-epoch.ts";
import type { SourceHost, SourcePrimary, StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { assessPromotion, promotableMembers } from "../../decision/site/assess-promotion.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, invalidField, outcomeProblem } from "../http/problem.ts";
import { hasValidSignature, textSignatureOf } from "../http/text-signature.ts";
import { describeDatabaseProblems } from "../status/describe-server-problems.ts";
import { describeLastReadinessTest, describeUnreadyChecks } from "./describe-readiness.ts";

export interface PromotionPlan {
  /**
   * The number of the epoch that the promotion would end. If this site has offered the primary role to the
   * other site, it is the term of the offer that the promotion would withdraw.
   */
  readonly number: number;
  readonly position: EpochPosition;
  readonly findings: readonly string[];
  /**
   * A description of the possible data loss. Null if no commit that the source has acknowledged so far would
   * be lost.
   */
  readonly loss: string | null;
}

/**
 * Plans the promotion of a standby cluster, or of a site that has offered the primary role to the other site
 * and waits for the answer.
 * @throws {ApiProblem} 409 if the site has a primary of its own, or no member could become one.
 */
export async function planPromotion(ports: ApiPorts, snapshot: ClusterSnapshot): Promise<PromotionPlan> {
  const { following, link, reign } = snapshot.state;
  if (following != null) return planStandbyClusterPromotion(ports, snapshot, following);
  const offer = link?.own.offer;
  if (offer == null || reign === null) throw outcomeProblem({ ok: false, code: "not-following" });
  const other = link?.other?.name;
  return {
    number: offer.term,
    position: { epoch: reign.epoch, timeline: offer.history.timeline, lsn: offer.lsn },
    findings: [
      `This site stopped its primary for a site switchover to ${other}, and does not know whether that site has taken over.`,
      SUBSCRIPTIONS_PAUSED_NOTICE,
      ...(offer.slots === undefined
        ? []
        : [
            `These logical slots are dropped, because their consumers may have continued on ${other}: ${offer.slots.join(", ")}. The consumers must resynchronize from scratch.`,
          ]),
    ],
    loss: `if ${other} has taken over, both sites accept writes until they reach each other again, and then every commit that ${other} has acknowledged is lost. ${describeDoublePromotion(other)}`,
  };
}

async function planStandbyClusterPromotion(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  following: StandbyClusterState,
): Promise<PromotionPlan> {
  const { state } = snapshot;
  const [furthest] = await walEndsOf(ports, snapshot);
  const source = sourceOf(state);
  if (furthest === undefined || source === null)
    throw conflict(
      "member-unsuitable",
      "No member that can be promoted is running with a copy of the data.",
      "'guacamole status' shows what each one waits for.",
    );
  const { member, position, isShutdown } = furthest;
  const survey = await ports.ask(member.id, SURVEY_SOURCE, { source });
  const { hosts = [], primary = null } = survey.ok ? survey.value : {};
  const majorLoss = describeLossFromMajorMismatch(state, position, primary);
  if (majorLoss !== null) {
    const findings = [
      `This site has WAL up to ${formatPosition(position)}.`,
      ...readinessFindingsOf(snapshot),
      NOT_REPLICATED_NOTICE,
      SUBSCRIPTIONS_PAUSED_NOTICE,
    ];
    return { number: following.epoch, position, findings, loss: majorLoss };
  }
  const { doubts, lackBytes, newest, lastSeenMs, isLossless } = assessPromotion(snapshot, following, {
    ...furthest,
    hosts,
    primary,
  });
  const positionText = formatPosition(position);
  const other = state.link?.other?.name;
  const findings = [
    `This site has WAL up to ${positionText}. Its last record is ${isShutdown ? "" : "not "}the checkpoint of a clean shutdown.`,
    ...(survey.ok ? hosts.map(describeHost) : [`${member.name} cannot query the source: ${survey.error}.`]),
    ...(primary === null && lastSeenMs !== null
      ? [`The source's primary was last seen at ${toInstant(lastSeenMs)}.`]
      : []),
    ...(newest > position.timeline ? [`The source has switched to timeline ${newest}.`] : []),
    ...doubts,
    ...readinessFindingsOf(snapshot),
    NOT_REPLICATED_NOTICE,
  ];
  const plan = { number: following.epoch, position, findings };
  if (isLossless) return { ...plan, loss: null };
  const commitsClause =
    doubts.length === 0
      ? `after ${positionText}`
      : `and that is not in this site's WAL up to ${positionText}`;
  const lossText = `every commit that ${other ?? "the source"} has acknowledged ${commitsClause}, or acknowledges from now on${lackBytes > 0 ? ` (at least ${renderBytes(lackBytes)} of WAL)` : ""}`;
  const sourceWarning =
    other === undefined
      ? `Nothing stops the source${primary === null ? " if it comes back" : ", which accepts writes"}: keep clients away from it`
      : primary === null
        ? `${other} stops its primary and becomes a standby cluster as soon as it reaches this site, unless it has been unlinked. ${describeDoublePromotion(other)}`
        : `${other} accepts writes now: 'guacamole site handover' there loses nothing`;
  return {
    ...plan,
    findings: [...findings, SUBSCRIPTIONS_PAUSED_NOTICE],
    loss: `${lossText}. ${sourceWarning}`,
  };
}

/**
 * Describes the loss if the linked site has data of another major version. Null if there is no evidence of
 * such data.
 */
function describeLossFromMajorMismatch(
  state: ClusterState,
  walEnd: Position,
  primary: SourcePrimary | null,
): string | null {
  const [name, other] = [state.link?.other?.name, differingSiteDataOf(state)];
  const hasOtherData =
    other !== null || (primary !== null && primary.systemIdentifier !== state.systemIdentifier);
  if (name === undefined || !hasOtherData) return null;
  const from = other?.upgradedFrom?.systemIdentifier === state.systemIdentifier ? other.upgradedFrom : null;
  const hasAllOldWal = from !== null && walEnd.timeline === from.history.timeline && walEnd.lsn > from.endLsn;
  const commitsClause =
    from === null
      ? "on its data, which is of another PostgreSQL major version"
      : `since its upgrade to PostgreSQL ${other?.major} at ${toInstant(from.atMs)}`;
  const earlierLossClause = hasAllOldWal
    ? ""
    : `, and those before that are not in this site's WAL up to ${formatPosition(walEnd)}`;
  return `every commit that ${name} has acknowledged ${commitsClause}, or acknowledges from now on${earlierLossClause}. ${name} stops its primary as soon as it reaches this site, and keeps its data for reading until 'guacamole site set --anew' there`;
}

const NOT_REPLICATED_NOTICE =
  "Replication slots and the contents of unlogged tables were not replicated to this site.";

const SUBSCRIPTIONS_PAUSED_NOTICE =
  "If the data has subscriptions, they are paused before any of them runs: their publishers do not send the lost changes again.";

/**
 * Returns the sentences about the last readiness test. No new test is run, because storage that hangs must
 * not delay a promotion. A new leader has no result yet, so the database problems that the members report are
 * listed instead.
 */
function readinessFindingsOf(snapshot: ClusterSnapshot): readonly string[] {
  const readiness = describeLastReadinessTest(snapshot);
  if (readiness === null) return [];
  const databaseProblems = readiness.triedAgoMs === null ? describeDatabaseProblems(snapshot) : [];
  return [
    ...new Set([readiness.text, ...describeUnreadyChecks(readiness)]),
    ...databaseProblems.map(({ text, hint }) => `${text} ${hint}`),
  ];
}

function describeDoublePromotion(other: string | undefined): string {
  return `If an operator promotes ${other} too, one of the two sites is demoted when they meet and loses its writes, and it may be this one`;
}

/** Returns where the WAL ends on each member that may become primary, the furthest first. */
async function walEndsOf(ports: ApiPorts, snapshot: ClusterSnapshot) {
  const ends = await Promise.all(
    promotableMembers(snapshot).map(async (member) => {
      const answer = await ports.ask(member.id, WAL_END, null);
      const status = statusOf(snapshot, member.id);
      if (status == null) return [];
      const end = (answer.ok ? answer.value : null) ?? walEndDuringReclone(snapshot.state, status);
      if (end === null) return [];
      const { promises } = status;
      const { timeline, lsn, isShutdown } = end;
      return [
        { member, isShutdown, position: { epoch: epochOfTimeline(promises, timeline), timeline, lsn } },
      ];
    }),
  );
  return ends.flat().toSorted((one, other) => compareWal(other.position, one.position));
}

/**
 * Estimates the end of the WAL on a standby leader that has stopped its server to clone another major
 * version. If the source has become unresponsive, that clone waits for minutes. The member's old data has at
 * least its last checkpoint, and its pledge cancels the clone.
 */
function walEndDuringReclone(state: ClusterState, status: MemberStatus) {
  const postgres = status.besideClone ?? status.postgres;
  const isRecloneStuck = state.following?.renewal !== undefined && status.source?.primary === null;
  if (!isRecloneStuck || postgres.kind !== "stopped" || !hasSiteData(state, status)) return null;
  return { timeline: postgres.timeline, lsn: (postgres.checkpointLsn + 1) as Lsn, isShutdown: false };
}

function describeHost({ address, state, problem, position }: SourceHost): string {
  const stateTexts = {
    primary: "accepts writes",
    standby: `is a standby${position === undefined ? "" : `, with WAL up to ${formatPosition(position)}`}`,
    refused: "has no server listening",
    silent: "does not answer",
    failed: `cannot be queried: ${problem}`,
  };
  return `${address} ${stateTexts[state]}.`;
}

/** How long an operator may accept a loss after it was shown. */
export const LOSS_TOKEN_LIFETIME_MS = 300_000;

/**
 * Creates the token with which an operator accepts a loss. The token is signed and names the plan and an
 * expiry, so nobody can accept a loss that was not shown.
 */
export function createLossAcceptanceToken(
  { authority }: ClusterState,
  { number, position }: PromotionPlan,
  expiresAtMs: number,
): string {
  const fields = [number, position.epoch, position.timeline, position.lsn, expiresAtMs].join(":");
  return `${fields}:${textSignatureOf("site-loss", fields, authority.privateKeyPem)}`;
}

/**
 * Verifies a token from `createLossAcceptanceToken`.
 * @throws {ApiProblem} 422 if the token is not genuine, or 409 if it has expired, is for another epoch or
 * offer, or the site has less WAL than was shown.
 */
export function requireValidLossToken(
  { authority }: ClusterState,
  plan: PromotionPlan,
  token: string,
  wallMs: number,
): void {
  const [, fields = "", seal = ""] = /^((?:\d{1,16}:){4}\d{1,16}):([0-9a-f]{32})$/.exec(token) ?? [];
  if (!hasValidSignature(seal, "site-loss", fields, authority.privateKeyPem))
    throw invalidField("acceptLoss", "is not a token from 'guacamole site promote' of this cluster");
  const [number, epoch, timeline, lsn, expiresAtMs = 0] = fields.split(":").map(Number);
  const shownPosition = { epoch: epoch as Epoch, timeline: timeline as TimelineId, lsn: lsn as Lsn };
  if (number === plan.number && wallMs <= expiresAtMs && compareWal(plan.position, shownPosition) >= 0)
    return;
  throw conflict(
    "stale-epoch",
    "The --accept-loss token is older than five minutes, or the possible data loss has changed since. Nothing was changed.",
    "Run 'guacamole site promote' again.",
  );
}
