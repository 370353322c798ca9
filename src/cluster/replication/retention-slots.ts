/**
 * Retention slots are replication slots that retain WAL for members while those members are unreachable
 * (`roadmap/0017-upstreams.md`). Nobody streams through a retention slot, so it can never delay a standby or
 * a failover.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Member } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import { delayOf } from "./delays.ts";
import { MEMBER_SLOT_PREFIX } from "./logical-slots.ts";

export const RETENTION_SLOT_PREFIX = `${MEMBER_SLOT_PREFIX}for_`;

/** Returns the name of the slot that retains WAL for a member on every other member. */
export function retentionSlotOf(id: MemberId): string {
  return `${RETENTION_SLOT_PREFIX}${id.replaceAll("-", "")}`;
}

/** Checks whether a slot retains WAL for a member, including a member that was removed. */
export function isRetentionSlot(name: string): boolean {
  return name.startsWith(RETENTION_SLOT_PREFIX);
}

/**
 * Returns the members that have retention slots for each other. A delayed standby is excluded, because it
 * reads the archive and no member streams from it.
 */
export function membersWithRetentionSlots({ spec, members }: ClusterState): readonly Member[] {
  if (spec.replication?.memberSlots !== true) return [];
  return members.filter(
    ({ name, kind, isLeaving }) => kind === "data" && isLeaving !== true && delayOf(spec, name) === null,
  );
}

/**
 * Returns the position from which a member needs WAL, or null if that is unknown. A position from another
 * epoch (another primary's term of office) is not used, because it may lie beyond the point from which the
 * member needs WAL.
 */
export function neededWalStartOf({ reign }: ClusterState, status: MemberStatus | undefined): Lsn | null {
  if (status === undefined || status.promises.walEpoch !== reign?.epoch) return null;
  const { postgres } = status;
  if (postgres.kind === "primary") return postgres.writtenLsn;
  return postgres.kind === "standby" ? postgres.replayedLsn : null;
}
