/**
 * Detects an unfinished upgrade of guacamole: every member runs a release that supports more than the
 * cluster's feature level. The level rises one day after the last member was upgraded, or when an operator
 * finishes the upgrade. Until then each member can be downgraded to the previous release.
 */
import type { MemberId } from "../../base/ids.ts";
import { FEATURE_LEVEL } from "../feature-level.ts";
import type { MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";

export const DOWNGRADE_WINDOW_MS = 24 * 3_600_000;

export interface PendingUpgrade {
  /** The highest feature level that every member supports. */
  readonly level: number;
  /** The wall-clock time at which the feature level rises automatically. */
  readonly finishesAtMs: number;
}

/**
 * Returns the unfinished upgrade.
 * @param statusOf returns a member's current status, or null if the member is unreachable and so may run any
 * release.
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
  return { level, finishesAtMs: upgradedAtMs + DOWNGRADE_WINDOW_MS };
}
