/**
 * Decides which member of a standby cluster synchronizes the primary site's logical slots, and which of these
 * slots survive a site switchover.
 */
import type { MemberId } from "../../base/ids.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { LogicalSlot } from "../../cluster/replication/logical-slots.ts";
import {
  FEEDBACK_MS_MAX,
  hasCaughtUp,
  type PositionedSlot,
  type SiteSlotCopies,
  slotsOfTakenOffer,
  syncsSlotsBetweenSites,
  wantsHotStandbyFeedback,
} from "../../cluster/site/carried-slots.ts";
import type { SourcePrimary } from "../../cluster/site/standby-cluster.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";

/**
 * Checks whether this member streams through the source's `SITE_SLOT`, and so synchronizes logical slots. It
 * continues while it has a copy of a slot that the source has dropped, because PostgreSQL then drops the copy
 * too.
 *
 * @param source the source's primary as last seen, or null if it was not seen.
 */
export function mayCopySlots(view: MemberView, source: SourcePrimary | null): boolean {
  const { postgres } = view;
  if (!isSlotSynchronizer(view) || view.avoidsSlot === true || source?.logical?.hasSiteSlot !== true)
    return false;
  const slotKind = postgres.kind === "standby" ? postgres.logicalSlots : "own";
  // A local slot with the same name as a source's slot stops PostgreSQL's slot sync worker for ten seconds.
  return slotKind === "copies" || (slotKind === undefined && source.logical.slots.length > 0);
}

/**
 * The replay lag below which the standby leader is no burden to the source. Less WAL than this leaves few
 * dead rows, and an idle source has no recent commit either.
 */
const HARMFUL_LAG_BYTES_MIN = 16 * 2 ** 20;

/**
 * Checks whether the source has had to retain rows or WAL for this standby leader for too long, because of a
 * query or because its streaming or replay lags.
 *
 * @param behindMs the time since the standby leader last had replayed everything. The age of the last commit
 * is not enough, because it is also high if the source was idle.
 */
export function holdsBackSourceTooLong(
  { state, selfId, observations, postgres }: MemberView,
  source: SourcePrimary,
  behindMs: number,
): boolean {
  const overdue = observations.get(selfId)?.status.logical?.overdue;
  if (overdue === undefined || postgres.kind !== "standby") return false;
  const isBehind = source.lsn - postgres.replayedLsn >= HARMFUL_LAG_BYTES_MIN && behindMs > FEEDBACK_MS_MAX;
  return overdue === "query" ? !wantsHotStandbyFeedback(state, selfId) : isBehind;
}

/**
 * Checks whether this member is the standby leader of a site that synchronizes logical slots, and runs a
 * PostgreSQL that can do so. It must also be allowed to become primary, because the copies are useless
 * otherwise.
 */
export function isSlotSynchronizer({ state, selfId, canCopySlots }: MemberView): boolean {
  const { following } = state;
  // The restart that drops the copies before a promotion must not create new ones.
  const areCopiesWanted = following?.ending == null || slotsOfTakenOffer(state).length > 0;
  if (
    following?.headId !== selfId ||
    !areCopiesWanted ||
    !syncsSlotsBetweenSites(state) ||
    canCopySlots !== true
  )
    return false;
  const self = memberById(state, selfId);
  return self !== undefined && whyNeverPrimary(state.spec, self) === null;
}

/**
 * Checks whether a member of a linked site that is being promoted has logical slots that must be dropped
 * before the new epoch. After a forced promotion, a consumer may be ahead of this site. Slots that are not
 * copies date from before the other site was the primary site, and would send old changes again.
 */
export function hasSlotsToDrop(state: ClusterState, id: MemberId, postgres: PostgresStatus): boolean {
  const slotKind = postgres.kind === "standby" ? postgres.logicalSlots : undefined;
  if (state.link == null || slotKind === undefined) return false;
  return slotKind === "own" || state.following?.headId !== id || slotsOfTakenOffer(state).length === 0;
}

/** What becomes of the primary site's logical slots in a site switchover. */
export interface SlotTransfer {
  /** The slots that remain usable on the other site. */
  readonly carried: readonly string[];
  /**
   * The slots that could be transferred, but have no complete copy that has caught up yet. Each has its
   * reason as a clause.
   */
  readonly awaited: readonly { readonly name: string; readonly why: string }[];
}

/**
 * Decides which logical slots a site switchover can transfer now.
 * @param slots the slots on the primary that standbys synchronize.
 * @param goals the slots' positions when the switchover was requested. For a slot without a goal, any
 * complete copy will do.
 * @param copies undefined if the other site synchronizes no slots, so that all of them are lost.
 */
export function decideSlotTransfer(
  slots: readonly Pick<LogicalSlot, "name" | "isActive">[],
  goals: readonly PositionedSlot[],
  copies: SiteSlotCopies | undefined,
): SlotTransfer {
  if (copies === undefined) return { carried: [], awaited: [] };
  const verdicts = slots.map(({ name, isActive }) => {
    const [copy, goal] = [copies.slots, goals].map((list) => list.find((each) => each.name === name));
    if (copy === undefined)
      return { name, why: copies.problem ?? (isActive ? NO_COPY_YET_REASON : NO_CONSUMER_REASON) };
    return {
      name,
      why:
        goal === undefined || hasCaughtUp(copy.reach, goal.reach)
          ? null
          : (copies.problem ?? COPY_BEHIND_REASON),
    };
  });
  return {
    carried: verdicts.filter(({ why }) => why === null).map(({ name }) => name),
    awaited: verdicts.flatMap(({ name, why }) => (why === null ? [] : [{ name, why }])),
  };
}

const NO_COPY_YET_REASON =
  "synchronization completes once the consumer has confirmed the WAL position at which it began; if the consumer has, PostgreSQL's log on that site's standby leader shows the cause";
const NO_CONSUMER_REASON =
  "no consumer reads the slot now, and synchronization completes only once its consumer has confirmed the WAL position at which it began";
const COPY_BEHIND_REASON =
  "the synchronized slot is behind what the consumer has confirmed; PostgreSQL's log on that site's standby leader shows the cause";

/**
 * Returns the end of a site switchover's final message, which says what became of the offered slots.
 * @param source the new primary as seen since the switchover, or null if it was not seen.
 */
export function describeTransferredSlots(
  offeredSlots: readonly string[],
  source: SourcePrimary | null,
): string {
  if (offeredSlots.length === 0) return "";
  if (source === null)
    return `. Its logical slots could not be checked: 'guacamole slot list' there should show ${offeredSlots.join(", ")}`;
  const found = offeredSlots.filter((name) => source.logical?.slots.includes(name) === true);
  const missing = offeredSlots.filter((name) => !found.includes(name));
  return [
    found.length === 0 ? "" : `. These logical slots remain usable there: ${found.join(", ")}`,
    missing.length === 0
      ? ""
      : `. These logical slots were lost in the site switchover, and their consumers must resynchronize from scratch: ${missing.join(", ")}`,
  ].join("");
}
