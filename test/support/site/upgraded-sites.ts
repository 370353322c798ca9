/** The changes by which one of two linked sites gets a new major, and the other one follows. */
import { defined } from "../../../src/base/assert.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { UpgradeAdvance } from "../../../src/cluster/major-upgrade/upgrade-changes.ts";
import { siteReportOf } from "../../../src/cluster/site/source-epoch.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { epoch, id, lsn } from "../situation.ts";
import { changed, firstSite, secondSite } from "./site-situation.ts";

export const NEW_SYSTEM = "7000000000000000018";
export const FIRST: ClusterState = { ...firstSite(), name: "east" };
export const SECOND: ClusterState = { ...secondSite(), name: "west" };

/** A step of the upgrade, or of another operation. */
export function advance(next: UpgradeAdvance, operationId = "op-up"): Change {
  return { kind: "advance-upgrade", operationId, advance: next, notes: [] };
}

/** From 17 to 18, up to the commit, which is last. m3 and the linked site keep the old data for so long. */
export function upgradeSteps(forMs: number): readonly Change[] {
  const plan = {
    goal: "upgrade",
    from: 17,
    to: 18,
    epoch: epoch(1),
    primaryId: id("m1"),
    standbyIds: [id("m2"), id("m3")],
    keeps: forMs === 0 ? null : { memberId: id("m3"), forMs },
    siteKeepsForMs: forMs,
  } as const;
  return [
    { kind: "begin-upgrade", operationId: "op-up", plan, notes: [] },
    advance({ to: "stopping" }),
    { kind: "fence", epoch: epoch(1), reason: "switchover", preferredId: id("m1") },
    advance({ to: "upgrading", endLsn: lsn(99) }),
    advance({ to: "relinking", made: { systemIdentifier: NEW_SYSTEM, bundleHash: "00", tookMs: 1 } }),
    advance({ to: "commit" }),
  ];
}

/** What the other site commits when it hears this one. */
export function reportFrom(speaker: ClusterState): Change {
  return { kind: "hear-site", linkId: "link", report: defined(siteReportOf(speaker), "it has a link") };
}

/** The second site, once it has heard that the first was upgraded without a way back. */
export function releasedSecond(second = SECOND): ClusterState {
  return changed(second, reportFrom(changed(FIRST, ...upgradeSteps(0))));
}
