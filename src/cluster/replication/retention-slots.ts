/**
 * Replication slots that keep WAL for members while they are away (`roadmap/0017-upstreams.md`). Nobody streams through them, so none can
 * hold up a standby or a failover.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Member } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import { delayOf } from "./delays.ts";
import { MEMBER_SLOT_PREFIX } from "./logical-slots.ts";

export const RETENTION_SLOT_PREFIX = `${MEMBER_SLOT_PREFIX}for_`;

/** The slot that keeps WAL for a member, on every other one. */
export function retentionSlotOf(id: MemberId): string {
  return `${RETENTION_SLOT_PREFIX}${id.replaceAll("-", "")}`;
}

/** Whether a slot keeps WAL for a member, present or removed. */
export function isRetentionSlot(name: string): boolean {
  return name.startsWith(RETENTION_SLOT_PREFIX);
}

/** The members that keep WAL for each other. A delayed standby reads the archive, and nobody follows it. */
export function retainingMembers({ spec, members }: ClusterState): readonly Member[] {
  if (spec.replication?.memberSlots !== true) return [];
  return members.filter(
    ({ name, kind, isLeaving }) => kind === "data" && isLeaving !== true && delayOf(spec, name) === null,
  );
}

/** From where on a member needs WAL. Null: unknown, since a position of another epoch may lie beyond that point. */
export function neededFrom({ reign }: ClusterState, status: MemberStatus | undefined): Lsn | null {
  if (status === undefined || status.promises.walEpoch !== reign?.epoch) return null;
  const { postgres } = status;
  if (postgres.kind === "primary") return postgres.writtenLsn;
  return postgres.kind === "standby" ? postgres.replayedLsn : null;
}
