/** States of a cluster that follows a primary elsewhere, or has a link to another site, for tests of decisions and changes. */
import type { ClusterId } from "../../../src/base/ids.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import {
  type HandoverOffer,
  type Link,
  NO_SITE_DECISIONS,
  type SiteReport,
} from "../../../src/cluster/site/link.ts";
import type {
  SourceHistory,
  SourcePrimary,
  StandbyClusterState,
} from "../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { clusterState, epoch, id, lsn, NOW_MS, SYSTEM, timeline } from "../situation.ts";

/** Timelines 1, 2 and so on, which were left at these positions. */
export function history(ends: readonly number[], mark: string | null = null): SourceHistory {
  const ancestors = ends.map((end, at) => ({ timeline: timeline(at + 1), endLsn: lsn(end) }));
  return { timeline: timeline(ends.length + 1), ancestors, mark };
}

/** The history of the usual primary and standbys of `situation.ts`. */
export const HISTORY = history([50], "two");
export const OFFER: HandoverOffer = { term: 2, history: HISTORY, lsn: lsn(100) };

export function sourcePrimary(extra: Partial<SourcePrimary> = {}): SourcePrimary {
  const wal = { lsn: lsn(100), walFromLsn: lsn(0), hasCheckpointed: true };
  return { ...HISTORY, address: "s1:5432", systemIdentifier: SYSTEM, ...wal, ...extra };
}

/** m1 is the head, and streams from s1 in epoch 1. */
export function followingState(
  extra: Partial<StandbyClusterState> = {},
  more: Partial<ClusterState> = {},
): ClusterState {
  const following: StandbyClusterState = {
    epoch: epoch(1),
    sinceMs: 0,
    source: { hosts: ["s1:5432", "s2:5432"], user: "reader", password: null, tls: "disable" },
    headId: id("m1"),
    address: "s1:5432",
    history: HISTORY,
    timelines: [],
    endedEpoch: epoch(0),
    ending: null,
    ...extra,
  };
  return clusterState({ reign: null, following, ...more });
}

export function report(extra: Partial<SiteReport> = {}): SiteReport {
  return { ...NO_SITE_DECISIONS, servedAt: 0, ...extra };
}

/** Of the first site, which writes in term 1. */
export function link(extra: Partial<Link> = {}): Link {
  const clusterId = "00000000-0000-4000-8000-00000000c2c2" as ClusterId;
  const addresses = { apiAddresses: ["s1:8008"], postgresAddresses: ["s1:5432"] };
  return {
    id: "link",
    secret: "secret",
    isFirst: true,
    other: { clusterId, name: "west", ...addresses, trustedPem: "" },
    own: { ...NO_SITE_DECISIONS, tookAt: 1 },
    theirs: report(),
    ...extra,
  };
}

export function firstSite(): ClusterState {
  return clusterState({ link: link() });
}

/** It follows the first site, which has made this offer. */
export function secondSite(
  offer: HandoverOffer | null = null,
  extra: Partial<StandbyClusterState> = {},
): ClusterState {
  const theirs = report({ tookAt: 1, servedAt: 1, offer });
  return followingState(
    { source: null, ...extra },
    { link: link({ isFirst: false, own: NO_SITE_DECISIONS, theirs }) },
  );
}

/** @throws {Error} if one of the changes is refused. */
export function changed(state: ClusterState, ...changes: readonly Change[]): ClusterState {
  return changes.reduce((before, change) => {
    const applied = apply(before, { id: change.kind, atMs: NOW_MS, by: "operator", change });
    if (!applied.outcome.ok || applied.state === null)
      throw new Error(`${change.kind} is refused: ${JSON.stringify(applied.outcome)}`);
    return applied.state;
  }, state);
}

/** Null: the change is accepted. */
export function refusalOf(state: ClusterState, change: Change): string | null {
  const { outcome } = apply(state, { id: change.kind, atMs: NOW_MS, by: "operator", change });
  return outcome.ok ? null : outcome.code;
}

export const BEGIN_HANDOVER: Change = {
  kind: "begin-handover",
  operationId: "op-over",
  epoch: epoch(1),
  mark: "two",
};

/** The first site, whose primary has stopped for a handover. */
export function fencedSite(): ClusterState {
  const fence: Change = { kind: "fence", epoch: epoch(1), reason: "switchover", preferredId: id("m1") };
  return changed(firstSite(), BEGIN_HANDOVER, fence);
}

/** The same after it has made `OFFER`. */
export function cededSite(): ClusterState {
  return changed(fencedSite(), { kind: "cede", epoch: epoch(1), lsn: OFFER.lsn });
}

export function hear(extra: Partial<SiteReport>): Change {
  return { kind: "hear-site", linkId: "link", report: report(extra) };
}

/** Of m2, after this epoch. */
export function appointment(previous: number): Change {
  return {
    kind: "appoint",
    memberId: id("m2"),
    previousEpoch: epoch(previous),
    cohort: { standbyIds: [id("m3")], k: 1 },
    position: { timeline: timeline(2), lsn: lsn(100) },
    timelines: [],
    reason: "test",
    passedOver: [],
  };
}
