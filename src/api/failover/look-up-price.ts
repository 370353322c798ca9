/**
 * Looks up the impact of a requested change: gathers the necessary facts from the members, caches them, and
 * describes the result.
 */
import { withinOr } from "../../base/within.ts";
import { NO_FACTS, type PriceFacts } from "../../cluster/failover/price-facts.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { type ClusterSnapshot, viewOf } from "../../decision/cluster-snapshot.ts";
import { mayOlderLead } from "../../decision/failover/price-look.ts";
import { gatherFacts, type PlannedChange, priceOf } from "../../decision/failover/price-of.ts";
import { type AskedChange, plannedBy } from "../../decision/members/asked-change.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describePrice, type PriceDocument } from "../http/price-document.ts";

interface Look {
  readonly key: string;
  readonly atMs: number;
  readonly facts: Promise<PriceFacts>;
}

const latest = new WeakMap<ApiPorts, Look>();

/**
 * Gathers the facts that determine the impact of a change. A lookup lists the files of every database, so the
 * latest result is reused if it is for the same change and younger than `ageMsMax`.
 */
export function lookUpFacts(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  change: PlannedChange,
  ageMsMax: number,
): Promise<PriceFacts> {
  const key = JSON.stringify([snapshot.state.reign?.epoch, change.kind, change.standbyIds ?? []]);
  const kept = latest.get(ports);
  if (kept?.key === key && snapshot.nowMs - kept.atMs < ageMsMax) return kept.facts;
  const facts = gatherFacts(ports.ask, viewOf(snapshot), change);
  latest.set(ports, { key, atMs: snapshot.nowMs, facts });
  return facts;
}

function priceBy(snapshot: ClusterSnapshot, asked: AskedChange, facts: PriceFacts): PriceDocument {
  const view = viewOf(snapshot);
  const price = describePrice(priceOf(view, plannedBy(view, asked, facts), facts));
  const primary = price.sessions.find(({ isPrimary }) => isPrimary)?.member;
  if (price.kind !== "switchover" || asked.change === "switchover" || primary === undefined) return price;
  const moves = `${primary} is the primary, so a switchover makes another member primary before it stops.`;
  return { ...price, sentences: [moves, ...price.sentences] };
}

/** Returns the impact of a change, computed from newly gathered facts. */
export async function lookUpPrice(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  asked: AskedChange,
): Promise<PriceDocument> {
  return priceBy(
    snapshot,
    asked,
    await lookUpFacts(ports, snapshot, plannedBy(viewOf(snapshot), asked, null), 0),
  );
}

/**
 * Facts up to this age are reused when a change starts, because the command line has just looked them up
 * before giving its user time to cancel.
 */
const THOUGHT_MS_MAX = 10_000;
/** How long the response to a started change waits for the facts. */
const ANSWER_MS_MAX = 250;

/**
 * Starts to gather the facts in parallel with a change, which does not wait for them.
 * @returns a function that gives the impact for the response. If the facts arrive too late, the parts that
 * depend on them are unknown.
 */
export function beginPrice(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  asked: AskedChange,
): () => Promise<PriceDocument> {
  const facts = lookUpFacts(ports, snapshot, plannedBy(viewOf(snapshot), asked, null), THOUGHT_MS_MAX);
  return async () =>
    priceBy(snapshot, asked, await withinOr(facts, ANSWER_MS_MAX, ports.clock, () => NO_FACTS));
}

/**
 * Returns one notice for each unattended change that a new spec enables (a restart in the maintenance window,
 * or a failback), with the impact that the change would have at present.
 */
export async function announceUnattended(
  ports: ApiPorts,
  before: ClusterState,
  after: ClusterSnapshot,
): Promise<readonly string[]> {
  const { state } = after;
  if (state.reign === null) return [];
  const sentences: string[] = [];
  const tell = async (subject: string, change: AskedChange["change"], verb: string) => {
    const price = await lookUpPrice(ports, after, { change });
    const atLoss = mayOlderLead(viewOf(after))
      ? "While a member runs release 0.4.0 or older, it may run despite that loss."
      : `It ${verb} for as long as it would lose unlogged rows or replication slots.`;
    const words = [...price.sentences, ...(price.isLoss ? [atLoss] : [])];
    sentences.push(`${subject} would currently have this impact: ${words.join(" ")}`);
  };
  if (state.spec.maintenance?.restartPending === true && before.spec.maintenance?.restartPending !== true)
    await tell("A restart in the maintenance window", "restart", "fails");
  if (![null, returnOf(before)].includes(returnOf(state)))
    await tell("A failback to the preferred zone", "switchover", "waits");
  return sentences;
}

/**
 * Returns a key for the automatic failback. The key changes when the preferred zone changes, and when the
 * primary leaves or enters that zone.
 * @returns null if automatic failback is off.
 */
function returnOf(state: ClusterState): string | null {
  const { preferredZone, returnAfterMs } = state.spec.placement ?? {};
  const primary = state.reign === null ? undefined : memberById(state, state.reign.primaryId);
  return returnAfterMs === undefined ? null : `${primary?.tags.zone === preferredZone} ${preferredZone}`;
}
