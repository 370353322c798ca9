/**
 * Warnings about an unfinished upgrade of guacamole, in which members, or a member and its supervisor, run
 * different releases. This file also warns about a host's configuration file, if its settings are not in
 * effect or name paths inside the data directory.
 */

import type { MemberId } from "../../base/ids.ts";
import { type PendingUpgrade, pendingUpgrade } from "../../cluster/members/upgrade.ts";
import { WARNINGS } from "../../cluster/monitoring/warning-codes.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * Returns the upgrade of guacamole that waits to be finished. Returns null if there is none, or if not every
 * member is known to be upgraded yet.
 */
export function finishableUpgradeOf(snapshot: ClusterSnapshot): PendingUpgrade | null {
  return pendingUpgrade(snapshot.state, (id) => statusIfReachable(snapshot, id));
}

/**
 * Returns the member's status, or null if the member is unreachable, because it may run another release by
 * now.
 */
export function statusIfReachable(snapshot: ClusterSnapshot, id: MemberId): MemberStatus | null {
  return isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
}

export function describeReleases(snapshot: ClusterSnapshot): Warning[] {
  return [
    ...describeMemberReleases(snapshot),
    ...describeSupervisorReleases(snapshot),
    ...describeHostConfigProblems(snapshot),
  ];
}

function describeHostConfigProblems(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const { notInForce, keysInData } = statusIfReachable(snapshot, id) ?? {};
    const warnings: Warning[] = [];
    if (notInForce !== undefined) {
      const hint = `Until then, the previous values stay in effect on ${name}.`;
      warnings.push({
        code: "host-file-ignored",
        member: name,
        text: `${name}: ${notInForce.join("; ")}.`,
        hint,
      });
    }
    if (keysInData !== undefined) {
      const { meaning, remedy } = WARNINGS["path-in-data"];
      warnings.push({
        code: "path-in-data",
        member: name,
        text: `${name}, ${keysInData.join(", ")}: ${meaning}`,
        hint: remedy,
      });
    }
    return warnings;
  });
}

function describeMemberReleases(snapshot: ClusterSnapshot): Warning[] {
  const namesByRelease = new Map<string, string[]>();
  for (const { id, name } of snapshot.state.members) {
    const status = statusOf(snapshot, id);
    if (status === null) continue;
    const release = status.release;
    namesByRelease.set(release, [...(namesByRelease.get(release) ?? []), name]);
  }
  if (namesByRelease.size < 2) return [];
  const releaseList = [...namesByRelease]
    .map(([release, names]) => `${names.join(", ")} ${release}`)
    .join("; ");
  const hint =
    "Run the same release on all members. 'guacamole upgrade' shows until when a downgrade is possible.";
  const reporters = [...namesByRelease.values()].flat();
  return [
    { code: "releases-differ", reporters, text: `Members run different releases: ${releaseList}.`, hint },
  ];
}

function describeSupervisorReleases(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const status = statusOf(snapshot, id);
    const { release, whyKept } = status?.supervisor ?? {};
    if (whyKept === undefined || release === status?.release) return [];
    const text = `${name}: its supervisor runs release ${release}, the member ${status?.release}: ${whyKept}.`;
    const hint = `Until then the supervisor of ${name} lacks the fixes of the newer release.`;
    return [{ code: "releases-differ", member: name, text, hint }];
  });
}
