/**
 * An upgrade that is not finished: every member runs a release that supports more than the cluster's feature level. The level rises one
 * day after the last member was upgraded, or when an operator finishes the upgrade. Until then each member can go back to the previous
 * release.
 */
import type { MemberId } from "../../base/ids.ts";
import { FEATURE_LEVEL } from "../feature-level.ts";
import type { MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";

export const WAY_BACK_MS = 24 * 3_600_000;

export interface PendingUpgrade {
  /** The feature level that every member supports. */
  readonly level: number;
  /** When the level rises automatically, by wall clocks. */
  readonly finishesAtMs: number;
}

/**
 * @param statusOf the present status of a member; null: it is not heard, and may run any release.
 * @returns null if no upgrade is pending, or if the release of a member is unknown.
 */
export function pendingUpgrade(
  { members, featureLevel }: ClusterState,
  statusOf: (id: MemberId) => MemberStatus | null,
): PendingUpgrade | null {
  const statuses = members.map(({ id }) => statusOf(id));
  const level = Math.min(FEATURE_LEVEL, ...statuses.map((status) => status?.featureLevel ?? 0));
  if (level <= featureLevel) return null;
  const upgradedAtMs = Math.max(...statuses.map((status) => status?.upgradedAtMs ?? 0));
  return { level, finishesAtMs: upgradedAtMs + WAY_BACK_MS };
}
