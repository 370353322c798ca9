/**
 * Reads the primary site's logical slots before a site switchover, and warns while they lack synchronized
 * copies.
 */
import type { MemberId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { LOGICAL_SLOTS } from "../../cluster/replication/calls.ts";
import { type LogicalSlot, whyNoSlotSync } from "../../cluster/replication/logical-slots.ts";
import { syncsSlotsBetweenSites } from "../../cluster/site/carried-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { slotsCopiedToOtherSite } from "../../decision/failover/impact.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeConsumersLostByFailover } from "../replication/describe-consumers.ts";
import type { Warning } from "../status/warning.ts";

/**
 * Returns the logical slots that the other site could synchronize, as the primary has them now. The error is
 * a clause.
 */
export async function slotsToTransfer(
  ports: ApiPorts,
  state: ClusterState,
  primaryId: MemberId,
): Promise<Result<readonly LogicalSlot[], string>> {
  if (!syncsSlotsBetweenSites(state)) return ok([]);
  const answer = await ports.ask(primaryId, LOGICAL_SLOTS, null);
  if (!answer.ok) return err(`this site's primary did not report its logical slots (${answer.error})`);
  const { version, logical } = answer.value;
  return ok(whyNoSlotSync(version) === null ? logical.filter(({ isKept, isLost }) => isKept && !isLost) : []);
}

/**
 * Warns about each logical slot that a standby or the other site has not fully synchronized. This is usual
 * after a site switchover: only the new primary has the slots until their consumers have read further.
 */
export function describeUnsynchronizedSlots(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  const logical = state.reign === null ? undefined : statusOf(snapshot, state.reign.primaryId)?.logical;
  if (logical === undefined || logical.problem !== undefined || !syncsSlotsBetweenSites(state)) return [];
  const copies = slotsCopiedToOtherSite(snapshot);
  const stranded = describeConsumersLostByFailover(snapshot);
  return logical.slots.flatMap(({ name, isKept, isActive }) => {
    const locations = [
      ...stranded.filter(({ slots }) => slots.includes(name)).map(({ member }) => member),
      ...(copies === null || copies.includes(name) ? [] : [`the site ${state.link?.other?.name}`]),
    ];
    if (!isKept || locations.length === 0) return [];
    return {
      code: "slot-not-copied",
      about: name,
      text: `The logical slot ${name} is not fully synchronized to ${locations.join(", ")}. Its consumer could not resume there after a promotion.`,
      hint: isActive
        ? "Synchronization completes within a minute after the consumer has confirmed the current WAL position. If it does not, PostgreSQL's log there shows the cause."
        : "Start its consumer: synchronization completes only after the consumer has confirmed the current WAL position.",
    };
  });
}
