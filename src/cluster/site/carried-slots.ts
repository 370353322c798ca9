/**
 * Logical slots go through a handover (`roadmap/0025-second-site.md`): the following site's head copies them all the time, as a standby of
 * the writing site would. PostgreSQL copies none to the head's own standbys.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Observation } from "../observation.ts";
import { parametersOf } from "../parameters/parameters.ts";
import { whyNeverPrimary } from "../replication/delays.ts";
import {
  isLogical,
  type LogicalSlot,
  MEMBER_SLOT_PREFIX,
  type SlotReach,
} from "../replication/logical-slots.ts";
import { type ClusterState, memberById } from "../state.ts";

/** The physical slot through which the other site's head streams while it copies logical slots. */
export const SITE_SLOT = `${MEMBER_SLOT_PREFIX}site`;

/** For so long the head may hold back VACUUM on the other site. Then it stops copying, and PostgreSQL cancels its queries as without slots. */
export const FEEDBACK_MS_MAX = 300_000;

/** Of so many slots the sites tell each other. */
export const CARRIED_SLOTS_MAX = 1_000;

/** A complete copy, or the slot that it has to catch up with. */
export interface PlacedSlot {
  readonly name: string;
  readonly reach: SlotReach;
}

/** What a following site has of the other one's logical slots. */
export interface SiteCopies {
  /** Those with which a consumer could go on there. */
  readonly slots: readonly PlacedSlot[];
  /** Why they are missing or stand still, as a clause. Absent: nothing is known to be in the way. */
  readonly problem?: string;
}

/** Whether this site takes part in it, as the writing or as the following one. */
export function carriesSlots({ link, featureLevel, spec }: ClusterState): boolean {
  return link?.other != null && featureLevel >= 7 && isLogical(spec);
}

/** Null: this site does not follow, or copies no slots. */
export function copiesOf(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
): SiteCopies | null {
  const head = state.following == null ? undefined : memberById(state, state.following.headId);
  if (head === undefined || !carriesSlots(state)) return null;
  const seen = observations.get(head.id);
  const none = (why: string) => ({ slots: [], problem: `its standby leader ${head.name} ${why}` });
  if (seen?.isConnected !== true || seen.status.postgres.kind !== "standby") return none("is not running");
  const { logical } = seen.status;
  if (logical?.problem !== undefined) return null;
  const why = whyNeverPrimary(state.spec, head);
  if (why !== null)
    return none(
      `${why}, and only the standby leader can synchronize slots; if you stop that member, another one becomes the standby leader`,
    );
  const slots = logical?.slots ?? [];
  // It goes with a restart at the promotion, and all copies with it.
  const own = slots.find(({ reach, isLost }) => reach === undefined && !isLost);
  if (own !== undefined)
    return none(`has a logical slot ${own.name} of its own, which is dropped when nothing reads it`);
  const isHeld = logical?.overdue === "query" && !wantsFeedback(state, head.id);
  return {
    ...(isHeld ? none("has a long-running transaction, and synchronizes no slots until that ends") : {}),
    slots: placed(slots),
  };
}

/** Operators have asked that this standby holds back VACUUM. */
export function wantsFeedback({ spec }: ClusterState, id: MemberId): boolean {
  const value = parametersOf(spec.postgres?.parameters, id, "standby")?.["hot_standby_feedback"];
  return /^(?:on|true|yes|1)$/i.test(value ?? "");
}

/** The slots that outlive their server, with their positions. */
export function placed(slots: readonly LogicalSlot[]): readonly PlacedSlot[] {
  return slots
    .flatMap(({ name, isKept, isLost, reach }) =>
      isKept && !isLost && reach !== undefined ? [{ name, reach }] : [],
    )
    .slice(0, CARRIED_SLOTS_MAX);
}

/** The slots with whose offer this site is being promoted. None after a forced promotion. */
export function takenSlots({ link }: ClusterState): readonly string[] {
  const offer = link?.theirs.offer;
  return link?.own.wasOffered === true && offer?.term === link.own.tookAt ? (offer.slots ?? []) : [];
}

/**
 * Whether the copy sends nothing again that was confirmed on the slot. PostgreSQL leaves a copy alone while that needs less WAL or fewer
 * rows than its slot, so such a one is as good as it gets.
 */
export function hasCaughtUp(copy: SlotReach, slot: SlotReach): boolean {
  // Transaction ids wrap around.
  const needsFewerRows = ((copy.catalogXmin - slot.catalogXmin) | 0) > 0;
  return copy.confirmedLsn >= slot.confirmedLsn || copy.restartLsn > slot.restartLsn || needsFewerRows;
}
