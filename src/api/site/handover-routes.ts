/**
 * Defines the routes of a site switchover, which the API calls a `handover`: the planned swap of the primary
 * site and its linked standby cluster.
 */

import { parseMemberName } from "../../base/ids.ts";
import { OTHER_SITE_PREFIX } from "../../cluster/hba/hba-rule.ts";
import { type PlacedSlot, placed, type SiteCopies } from "../../cluster/site/carried-slots.ts";
import { wordOf } from "../../cluster/site/exchange.ts";
import type { Link, OtherSite } from "../../cluster/site/link.ts";
import { FRESH_TRIAL_MS, type HandoverNeeds, type Readiness } from "../../cluster/site/readiness.ts";
import type { ClusterState, Reign } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { type Carriage, judgeCarriage } from "../../decision/site/copy-slots.ts";
import { lookUpPrice } from "../failover/look-up-price.ts";
import { askHook } from "../failover/switchover-routes.ts";
import { operation, read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { DRY_RUN } from "../http/price-document.ts";
import { conflict, outcomeProblem } from "../http/problem.ts";
import { readSnapshot, requireConsensus, requireReign } from "../http/read-snapshot.ts";
import { queryFlag } from "../http/schema.ts";
import { requireAdmitted } from "../http/submit.ts";
import { describeMajorsApart } from "./describe-majors-apart.ts";
import { describeTrial } from "./describe-readiness.ts";
import { slotsToCarry } from "./handover-slots.ts";
import { exchangeWith, plain } from "./link-client.ts";
import { HandoverCheckSchema, HandoverRequestSchema, LEAVE_SLOTS } from "./link-documents.ts";
import { needsOf } from "./site-needs.ts";

/**
 * How long a switchover waits for objections that resolve by themselves. The other site may only just have
 * started to replicate, or not have copied the latest role yet.
 */
const PATIENCE_MS = 5_000;
/**
 * How long a switchover waits for the copies of logical slots. PostgreSQL's slot sync worker sleeps for up to
 * 30 seconds.
 */
const SLOTS_PATIENCE_MS = 45_000;
const POLL_MS = 200;
const ANSWER_MS = 8_000;

export const handoverRoutes = [
  read("GET /v1/site/handover", {
    scope: "operator",
    group: "site",
    summary: "Check whether the standby cluster could take over now",
    query: { leaveSlots: queryFlag(LEAVE_SLOTS) },
    answers: { 200: HandoverCheckSchema },
    async show({ ports, query }) {
      const { snapshot, other, objections, notices, carriage, trial } = await check(ports, [], true);
      const isLeaving = query.leaveSlots === "true";
      return {
        site: other.name,
        objections: [...objections, ...(isLeaving ? [] : objectionsOf(carriage))],
        slots: [...carriage.carried],
        notices: [...notices, ...noticesOf(snapshot.state), ...slotNotices(carriage, isLeaving)],
        readiness: describeTrial(other.name, trial),
        price: await lookUpPrice(ports, snapshot, { change: "handover" }),
      };
    },
  }),
  operation("POST /v1/site/handover", {
    scope: "operator",
    group: "site",
    summary: "Site switchover: swap the roles of the primary and standby clusters",
    description:
      "Send it to the primary cluster. No acknowledged commit is lost. The other site is asked first whether it is ready, and the hook `before-switchover` can refuse. Returns an operation, which ends when the other site accepts writes.",
    query: DRY_RUN,
    body: HandoverRequestSchema,
    price: () => ({ change: "handover" }),
    async change({ ports, query, body: { interrupt = false, leaveSlots = false } }, operationId) {
      const checked = await checkPatiently(ports, leaveSlots);
      const { snapshot, reign, other, mark, carriage } = checked;
      const objections = [...checked.objections, ...(leaveSlots ? [] : objectionsOf(carriage))];
      if (objections.length > 0)
        throw conflict(
          "site-not-ready",
          `The site ${other.name} cannot take over now: ${objections.join("; ")}.`,
          checked.objections.length > 0
            ? "Nothing was changed. 'guacamole status' on both sites shows what they wait for."
            : "Nothing was changed. Remove that cause, and try again. With --leave-slots, the slots that are not synchronized are lost, and their consumers must resynchronize from scratch.",
        );
      if (query.dryRun !== "true")
        await askHook(ports, snapshot, reign, parseMemberName(other.name).ok ? other.name : "other-site");
      const { generation } = snapshot.state;
      const slots = carriage.carried.length === 0 ? {} : { slots: carriage.carried };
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

interface Checked extends Readiness {
  readonly snapshot: ClusterSnapshot;
  readonly reign: Reign;
  readonly other: OtherSite;
  readonly mark: string | null;
  readonly carriage: Carriage;
  /** The slot positions that the copies were compared with. */
  readonly goals: readonly PlacedSlot[];
}

/**
 * Repeats the check until the other site is ready and its slot copies have caught up, or until the wait times
 * out.
 */
async function checkPatiently(ports: ApiPorts, leavesSlots: boolean): Promise<Checked> {
  const sinceMs = ports.clock.nowMs();
  // With `leavesSlots` the copies need not catch up, because a copy that is behind is better than none.
  let checked = await check(ports, leavesSlots ? [] : null, true);
  for (;;) {
    const awaitsSlots = !leavesSlots && checked.carriage.awaited.length > 0;
    const patienceMs = checked.objections.length > 0 ? PATIENCE_MS : awaitsSlots ? SLOTS_PATIENCE_MS : 0;
    if (patienceMs === 0 || ports.clock.nowMs() - sinceMs >= patienceMs) return checked;
    await ports.clock.sleep(POLL_MS);
    checked = await check(ports, checked.goals, false);
  }
}

/**
 * Checks once whether the other site could become the primary site.
 * @param given the positions that the copies of logical slots must have reached, or null for the slots'
 * present positions.
 * @param isAfresh whether the other site tests its storage again.
 * @throws {ApiProblem} 409 unless this is the primary site of a link.
 */
async function check(
  ports: ApiPorts,
  given: readonly PlacedSlot[] | null,
  isAfresh: boolean,
): Promise<Checked> {
  // A role may have been changed through another member just now, so this member catches up first. If there
  // is no leader, the later commit reports that.
  await requireConsensus(ports).barrier(ANSWER_MS / 4);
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
  const reign = requireReign(snapshot, "to hand over");
  if (link.own.offer !== null) throw outcomeProblem({ ok: false, code: "site-ceded" });
  requireAdmitted(snapshot.state, { kind: "handover", memberId: reign.primaryId, phase: "stopping" });
  const apart = describeMajorsApart(snapshot);
  if (apart !== null) throw conflict("site-not-ready", `${apart.text} Nothing was changed.`, apart.hint);
  const needs = await needsOf(ports, snapshot);
  const asked = await slotsToCarry(ports, snapshot.state, reign.primaryId);
  const slots = asked.ok ? asked.value : [];
  const goals = given ?? placed(slots);
  const { copies, ...readiness }: Answer =
    typeof needs === "string"
      ? notReady(needs)
      : !asked.ok
        ? notReady(asked.error)
        : await askOtherSite(ports, link, other, needs, isAfresh);
  return {
    snapshot,
    reign,
    other,
    ...readiness,
    carriage: judgeCarriage(slots, goals, copies),
    goals,
    mark: typeof needs === "string" ? null : needs.history.mark,
  };
}

interface Answer extends Readiness {
  readonly copies?: SiteCopies | undefined;
}

function notReady(why: string): Readiness {
  return { objections: [why], notices: [] };
}

/**
 * Asks all members of the other site in parallel. The first answer stands for the whole site, because that
 * member has asked its leader.
 */
async function askOtherSite(
  ports: ApiPorts,
  link: Link,
  other: OtherSite,
  needs: HandoverNeeds,
  isAfresh: boolean,
): Promise<Answer> {
  const word = wordOf(requireConsensus(ports));
  if (word === null) return notReady("the link was removed");
  const request = { ...word, needs, ...(isAfresh ? ({ wantsTrial: true } as const) : {}) };
  const deadlineMs = isAfresh ? FRESH_TRIAL_MS + ANSWER_MS / 2 : ANSWER_MS;
  const failures: string[] = [];
  const first = Promise.withResolvers<Answer>();
  const asked = other.apiAddresses.map(async (address) => {
    const answer = await exchangeWith(ports.siteRoute, link, address, request, deadlineMs);
    if (answer.ok) {
      const {
        objections = ["it did not report whether it is ready"],
        notices = [],
        copies,
        trial,
      } = answer.value;
      first.resolve({
        objections: objections.map(plain),
        notices: notices.map(plain),
        copies,
        ...(trial && { trial }),
      });
    } else failures.push(`${address}: ${answer.error.why}`);
  });
  const none = Promise.all(asked).then(() =>
    notReady(`none of its members answers (${failures.sort().join("; ")})`),
  );
  return Promise.race([first.promise, none]);
}

function objectionsOf({ awaited }: Carriage): readonly string[] {
  return awaited.map(({ name, why }) => `the logical slot ${name} would be lost there (${plain(why)})`);
}

function slotNotices({ carried, awaited }: Carriage, isLeaving: boolean): readonly string[] {
  const left = isLeaving ? awaited.map(({ name }) => name) : [];
  return [
    ...(carried.length === 0 ? [] : [`These logical slots remain usable there: ${carried.join(", ")}.`]),
    ...(left.length === 0
      ? []
      : [
          `These logical slots are not fully synchronized there and will be lost, so their consumers must resynchronize from scratch: ${left.join(", ")}.`,
        ]),
  ];
}

function noticesOf({ spec }: ClusterState): string[] {
  const isOwn = (name: string) => !name.startsWith(OTHER_SITE_PREFIX);
  const rules = (spec.access?.hba ?? []).flatMap(({ members }, index) =>
    members?.some(isOwn) === true ? [index + 1] : [],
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
