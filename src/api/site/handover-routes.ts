/**
 * Defines the routes of a site switchover, which the API calls a `handover`: the planned swap of the primary
 * site and its linked standby cluster.
 */

import { parseMemberName } from "../../base/ids.ts";
import { OTHER_SITE_PREFIX } from "../../cluster/hba/hba-rule.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  type PositionedSlot,
  positionedSlotsOf,
  type SiteSlotCopies,
} from "../../cluster/site/carried-slots.ts";
import { siteMessageOf } from "../../cluster/site/exchange.ts";
import type { Link, OtherSite } from "../../cluster/site/link.ts";
import {
  FRESH_TEST_MS_MAX,
  type HandoverRequirements,
  type Readiness,
} from "../../cluster/site/readiness.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { decideSlotTransfer, type SlotTransfer } from "../../decision/site/copy-slots.ts";
import { lookUpImpact } from "../failover/look-up-impact.ts";
import { runBeforeSwitchoverHook } from "../failover/switchover-routes.ts";
import { operation, read } from "../http/endpoint.ts";
import { DRY_RUN_QUERY } from "../http/impact-document.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, outcomeProblem } from "../http/problem.ts";
import { readSnapshot, requireConsensus, requireEpochState } from "../http/read-snapshot.ts";
import { queryFlag } from "../http/schema.ts";
import { requireNoConflictingOperation } from "../http/submit.ts";
import { describeMajorMismatch } from "./describe-major-mismatch.ts";
import { describeReadinessTest } from "./describe-readiness.ts";
import { handoverRequirementsOf } from "./handover-requirements.ts";
import { slotsToTransfer } from "./handover-slots.ts";
import { exchangeWith, sanitizedText } from "./link-client.ts";
import { HandoverCheckSchema, HandoverRequestSchema, LEAVE_SLOTS_DESCRIPTION } from "./link-documents.ts";

/**
 * How long a switchover waits for objections that resolve by themselves. The other site may only just have
 * started to replicate, or not have copied the latest role yet.
 */
const OBJECTIONS_WAIT_MS_MAX = 5_000;
/**
 * How long a switchover waits for the copies of logical slots. PostgreSQL's slot sync worker sleeps for up to
 * 30 seconds.
 */
const SLOTS_WAIT_MS_MAX = 45_000;
const POLL_MS = 200;
const ANSWER_MS_MAX = 8_000;

export const handoverRoutes = [
  read("GET /v1/site/handover", {
    scope: "operator",
    group: "site",
    summary: "Check whether the standby cluster could take over now",
    query: { leaveSlots: queryFlag(LEAVE_SLOTS_DESCRIPTION) },
    answers: { 200: HandoverCheckSchema },
    async show({ ports, query }) {
      const { snapshot, other, objections, notices, slotTransfer, trial } = await checkHandover(
        ports,
        [],
        true,
      );
      const isAbandoningSlots = query.leaveSlots === "true";
      return {
        site: other.name,
        objections: [...objections, ...(isAbandoningSlots ? [] : slotObjections(slotTransfer))],
        slots: [...slotTransfer.carried],
        notices: [
          ...notices,
          ...siteSpecificSpecNotices(snapshot.state),
          ...slotNotices(slotTransfer, isAbandoningSlots),
        ],
        readiness: describeReadinessTest(other.name, trial),
        price: await lookUpImpact(ports, snapshot, { change: "handover" }),
      };
    },
  }),
  operation("POST /v1/site/handover", {
    scope: "operator",
    group: "site",
    summary: "Site switchover: swap the roles of the primary and standby clusters",
    description:
      "Send it to the primary cluster. No acknowledged commit is lost. The other site is asked first whether it is ready, and the hook `before-switchover` can refuse. Returns an operation, which ends when the other site accepts writes.",
    query: DRY_RUN_QUERY,
    body: HandoverRequestSchema,
    price: () => ({ change: "handover" }),
    async change({ ports, query, body: { interrupt = false, leaveSlots = false } }, operationId) {
      const result = await checkUntilReady(ports, leaveSlots);
      const { snapshot, reign, other, mark, slotTransfer } = result;
      const objections = [...result.objections, ...(leaveSlots ? [] : slotObjections(slotTransfer))];
      if (objections.length > 0)
        throw conflict(
          "site-not-ready",
          `The site ${other.name} cannot take over now: ${objections.join("; ")}.`,
          result.objections.length > 0
            ? "Nothing was changed. 'guacamole status' on both sites shows what they wait for."
            : "Nothing was changed. Remove that cause, and try again. With --leave-slots, the slots that are not synchronized are lost, and their consumers must resynchronize from scratch.",
        );
      if (query.dryRun !== "true")
        await runBeforeSwitchoverHook(
          ports,
          snapshot,
          reign,
          parseMemberName(other.name).ok ? other.name : "other-site",
        );
      const { generation } = snapshot.state;
      const slots = slotTransfer.carried.length === 0 ? {} : { slots: slotTransfer.carried };
      const interrupts = interrupt ? ({ interrupts: true } as const) : {};
      return {
        kind: "begin-handover",
        operationId,
        epoch: reign.epoch,
        mark,
        generation,
        ...slots,
        ...interrupts,
      };
    },
  }),
];

interface HandoverCheck extends Readiness {
  readonly snapshot: ClusterSnapshot;
  readonly reign: EpochState;
  readonly other: OtherSite;
  readonly mark: string | null;
  readonly slotTransfer: SlotTransfer;
  /** The slot positions that the copies were compared with. Null until the primary has reported them. */
  readonly targetSlotPositions: readonly PositionedSlot[] | null;
}

/**
 * Repeats the check until the other site is ready and its slot copies have caught up, or until the wait times
 * out.
 */
async function checkUntilReady(ports: ApiPorts, mayAbandonSlots: boolean): Promise<HandoverCheck> {
  const sinceMs = ports.clock.nowMs();
  // With `mayAbandonSlots` the copies need not catch up, because a copy that is behind is better than none.
  let result = await checkHandover(ports, mayAbandonSlots ? [] : null, true);
  for (;;) {
    const awaitsSlots = !mayAbandonSlots && result.slotTransfer.awaited.length > 0;
    const waitMsMax =
      result.objections.length > 0 ? OBJECTIONS_WAIT_MS_MAX : awaitsSlots ? SLOTS_WAIT_MS_MAX : 0;
    if (waitMsMax === 0 || ports.clock.nowMs() - sinceMs >= waitMsMax) return result;
    await ports.clock.sleep(POLL_MS);
    result = await checkHandover(ports, result.targetSlotPositions, false);
  }
}

/**
 * Checks once whether the other site could become the primary site.
 * @param givenGoals the positions that the copies of logical slots must have reached, or null for the slots'
 * present positions.
 * @param shouldRetest whether the other site tests its storage again.
 * @throws {ApiProblem} 409 unless this is the primary site of a link.
 */
async function checkHandover(
  ports: ApiPorts,
  givenGoals: readonly PositionedSlot[] | null,
  shouldRetest: boolean,
): Promise<HandoverCheck> {
  // A role may have been changed through another member just now, so this member catches up first. If there
  // is no leader, the later commit reports that.
  await requireConsensus(ports).barrier(ANSWER_MS_MAX / 4);
  const snapshot = readSnapshot(ports);
  const { link, following } = snapshot.state;
  if (link?.other == null)
    throw conflict(
      "link-unknown",
      "No other site is linked to this cluster.",
      following == null
        ? "'guacamole site link' links one."
        : "To take over from a source that is not a linked guacamole site, stop the source and run 'guacamole site promote' here.",
    );
  const { other } = link;
  if (following != null)
    throw conflict(
      "following",
      `This site is a standby cluster of ${other.name}, and a site switchover must be started on the primary site.`,
      `Run 'guacamole site handover' there (${other.apiAddresses.join(", ")}). If that site is lost, run 'guacamole site promote' here.`,
    );
  const reign = requireEpochState(snapshot, "to hand over");
  if (link.own.offer !== null) throw outcomeProblem({ ok: false, code: "site-ceded" });
  requireNoConflictingOperation(snapshot.state, {
    kind: "handover",
    memberId: reign.primaryId,
    phase: "stopping",
  });
  const majorMismatch = describeMajorMismatch(snapshot);
  if (majorMismatch !== null)
    throw conflict("site-not-ready", `${majorMismatch.text} Nothing was changed.`, majorMismatch.hint);
  const needs = await handoverRequirementsOf(ports, snapshot);
  const slotsAnswer = await slotsToTransfer(ports, snapshot.state, reign.primaryId);
  const slots = slotsAnswer.ok ? slotsAnswer.value : [];
  const goals = givenGoals ?? (slotsAnswer.ok ? positionedSlotsOf(slots) : null);
  const { copies, ...readiness }: ReadinessAnswer =
    typeof needs === "string"
      ? notReady(needs)
      : !slotsAnswer.ok
        ? notReady(slotsAnswer.error)
        : await askOtherSiteForReadiness(ports, link, other, needs, shouldRetest);
  return {
    snapshot,
    reign,
    other,
    ...readiness,
    slotTransfer: decideSlotTransfer(slots, goals ?? [], copies),
    targetSlotPositions: goals,
    mark: typeof needs === "string" ? null : needs.history.mark,
  };
}

interface ReadinessAnswer extends Readiness {
  readonly copies?: SiteSlotCopies | undefined;
}

function notReady(why: string): Readiness {
  return { objections: [why], notices: [] };
}

/**
 * Asks all members of the other site in parallel. The first answer stands for the whole site, because that
 * member has asked its leader.
 */
async function askOtherSiteForReadiness(
  ports: ApiPorts,
  link: Link,
  other: OtherSite,
  needs: HandoverRequirements,
  shouldRetest: boolean,
): Promise<ReadinessAnswer> {
  const message = siteMessageOf(requireConsensus(ports));
  if (message === null) return notReady("the link was removed");
  const request = { ...message, needs, ...(shouldRetest ? ({ wantsTrial: true } as const) : {}) };
  const deadlineMs = shouldRetest ? FRESH_TEST_MS_MAX + ANSWER_MS_MAX / 2 : ANSWER_MS_MAX;
  const failures: string[] = [];
  const firstAnswer = Promise.withResolvers<ReadinessAnswer>();
  const requests = other.apiAddresses.map(async (address) => {
    const answer = await exchangeWith(ports.siteRoute, link, address, request, deadlineMs);
    if (answer.ok) {
      const {
        objections = ["it did not report whether it is ready"],
        notices = [],
        copies,
        trial,
      } = answer.value;
      firstAnswer.resolve({
        objections: objections.map(sanitizedText),
        notices: notices.map(sanitizedText),
        copies,
        ...(trial && { trial }),
      });
    } else failures.push(`${address}: ${answer.error.why}`);
  });
  const noAnswer = Promise.all(requests).then(() =>
    notReady(`none of its members answers (${failures.sort().join("; ")})`),
  );
  return Promise.race([firstAnswer.promise, noAnswer]);
}

function slotObjections({ awaited }: SlotTransfer): readonly string[] {
  return awaited.map(
    ({ name, why }) => `the logical slot ${name} would be lost there (${sanitizedText(why)})`,
  );
}

function slotNotices({ carried, awaited }: SlotTransfer, isAbandoningSlots: boolean): readonly string[] {
  const abandonedSlots = isAbandoningSlots ? awaited.map(({ name }) => name) : [];
  return [
    ...(carried.length === 0 ? [] : [`These logical slots remain usable there: ${carried.join(", ")}.`]),
    ...(abandonedSlots.length === 0
      ? []
      : [
          `These logical slots are not fully synchronized there and will be lost, so their consumers must resynchronize from scratch: ${abandonedSlots.join(", ")}.`,
        ]),
  ];
}

function siteSpecificSpecNotices({ spec }: ClusterState): string[] {
  const isLocalMember = (name: string) => !name.startsWith(OTHER_SITE_PREFIX);
  const rules = (spec.access?.hba ?? []).flatMap(({ members }, index) =>
    members?.some(isLocalMember) === true ? [index + 1] : [],
  );
  const slots = spec.replication?.slots ?? [];
  return [
    ...(rules.length === 0
      ? []
      : [
          `These pg_hba.conf rules name members of this site: ${rules.join(", ")}. On the other site those that reject apply to every member, and the others to none.`,
        ]),
    ...(slots.length === 0
      ? []
      : [`These replication slots are not carried over to the other site: ${slots.join(", ")}.`]),
  ];
}
