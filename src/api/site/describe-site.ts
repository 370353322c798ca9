/**
 * Describes a cluster's relation to its source or to its linked site, and the warnings about that relation.
 */

import { renderBytes } from "../../base/byte-size.ts";
import { describeMissingWalReadGrants, describeWalReadGrantRemedy } from "../../cluster/site/judge-source.ts";
import type { Link, LinkStatus } from "../../cluster/site/link.ts";
import { OLDER_SITE_CLAUSE } from "../../cluster/site/older-site.ts";
import { differingSiteDataOf } from "../../cluster/site/site-major.ts";
import { sourceOf } from "../../cluster/site/source-epoch.ts";
import type { StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { removedLinksOf } from "../../cluster/site/unlinked.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { describeMajorMismatch } from "./describe-major-mismatch.ts";
import { describeLastReadinessTest } from "./describe-readiness.ts";
import type { SiteDocument } from "./site-documents.ts";

const OLDER_SITE_HINT =
  "Do not unlink: the link continues by itself afterwards. Until then the refusal does not stop WAL, but roles and pg_hba.conf rules are not copied, and there is no site switchover.";

/** Returns the site document. Null if the cluster is not a standby cluster, and has no link. */
export function describeSite(snapshot: ClusterSnapshot, wallMs: number): SiteDocument | null {
  const { following, link } = snapshot.state;
  const site =
    following != null
      ? withOlderSiteProblem(snapshot, describeAsStandbyCluster(snapshot, following, wallMs))
      : link == null
        ? null
        : describeAsPrimarySite(snapshot, link);
  const majorMismatch = describeMajorMismatch(snapshot);
  if (site === null) return null;
  const readiness = describeLastReadinessTest(snapshot);
  if (majorMismatch === null) return { ...site, ...(readiness && { readiness }) };
  return {
    ...site,
    isStreaming: false,
    lagBytes: null,
    problem: majorMismatch.text,
    text: majorMismatch.text,
  };
}

/** Returns the status of the link, which only the Raft leader reports. */
export function linkStatusOf(snapshot: ClusterSnapshot): LinkStatus | undefined {
  const { leaderId } = snapshot.raft;
  return leaderId === null ? undefined : statusOf(snapshot, leaderId)?.link;
}

/** Adds the refusal of a primary site that is too old. WAL may stream all the same. */
function withOlderSiteProblem(snapshot: ClusterSnapshot, site: SiteDocument): SiteDocument {
  if (linkStatusOf(snapshot)?.isOlder !== true) return site;
  return {
    ...site,
    problem: site.problem ?? `the other site ${OLDER_SITE_CLAUSE}`,
    text: `${site.text} The other site ${OLDER_SITE_CLAUSE}.`,
  };
}

function describeAsStandbyCluster(
  snapshot: ClusterSnapshot,
  following: StandbyClusterState,
  wallMs: number,
): SiteDocument {
  const { state } = snapshot;
  const { headId, address, history, halt, ending } = following;
  const head = memberName(state, headId);
  const other = state.link?.other?.name ?? null;
  const status = isUnreachable(snapshot, headId) ? null : statusOf(snapshot, headId);
  const standby = status?.postgres.kind === "standby" ? status.postgres : null;
  const probe = status?.source;
  const receiver = standby?.walReceiver;
  const isSilent = receiver?.silentMs !== undefined;
  const isStreaming = status === null ? null : receiver?.status === "streaming" && !isSilent;
  const sourcePrimary = probe?.primary ?? null;
  // The probe is some seconds old, so the source's position is compared with the WAL that had been received
  // at that time.
  const receivedLsn = sourcePrimary?.timeline === history.timeline ? probe?.receivedLsn : undefined;
  const lagBytes =
    sourcePrimary === null || receivedLsn === undefined ? null : Math.max(0, sourcePrimary.lsn - receivedLsn);
  const hosts = probe?.hosts
    .map((each) => `${each.address}: ${each.problem ?? `a ${each.state}`}`)
    .join("; ");
  const why =
    status === null
      ? `${head} does not answer`
      : probe !== undefined && sourcePrimary === null
        ? `${head} finds no host of the source that accepts writes (${hosts})`
        : sourcePrimary !== null && sourcePrimary.timeline < history.timeline
          ? `${sourcePrimary.address} is on timeline ${sourcePrimary.timeline}, but this site is already on timeline ${history.timeline}`
          : sourcePrimary !== null && sourcePrimary.systemIdentifier !== state.systemIdentifier
            ? `${sourcePrimary.address} is a different database cluster: its system identifier is ${sourcePrimary.systemIdentifier}`
            : `${head} is not streaming: ${isSilent ? "the source is not responding" : (status.detail ?? status.reason)}`;
  const problem = halt ?? (isStreaming === true || ending !== null ? null : why);
  const sourceText =
    other === null
      ? (address ?? "its source")
      : `the site ${other}${address === null ? "" : ` (${address})`}`;
  const streamText =
    problem ?? `${head} streams${lagBytes === null ? "" : `, ${renderBytes(lagBytes)} behind`}`;
  return {
    role: ending === null ? "standby" : "promoting",
    other,
    hosts: [...(sourceOf(state)?.hosts ?? [])],
    source: address,
    head,
    isStreaming,
    lagBytes,
    heardAgoMs: probe?.lastFound === undefined ? null : Math.max(0, wallMs - probe.lastFound.atMs),
    problem,
    text:
      ending !== null
        ? `This site has stopped replicating from ${sourceText}, and is being promoted.`
        : halt === undefined
          ? `This site is a standby cluster of ${sourceText}: ${streamText}.`
          : `This site has stopped replicating from ${sourceText}: ${halt}. 'guacamole site promote' makes this site writable with its own data; 'guacamole site set --anew' discards that data and clones the source again.`,
  };
}

function describeAsPrimarySite(snapshot: ClusterSnapshot, link: Link): SiteDocument {
  const linkStatus = linkStatusOf(snapshot);
  const other = link.other?.name ?? null;
  const lagBytes = linkStatus?.lagBytes ?? null;
  const problem =
    other === null
      ? null
      : linkStatus === undefined
        ? "no member has reported on the link"
        : linkStatus.problem;
  const streamText =
    problem ?? (lagBytes === null ? "it is not streaming" : `it streams, ${renderBytes(lagBytes)} behind`);
  const isCeded = link.own.offer !== null;
  return {
    role: isCeded ? "ceded" : "primary",
    other,
    hosts: [...(link.other?.postgresAddresses ?? [])],
    source: null,
    head: null,
    isStreaming:
      other === null || linkStatus === undefined || linkStatus.isOlder === true ? null : lagBytes !== null,
    lagBytes,
    heardAgoMs: linkStatus?.heardAgoMs ?? null,
    problem,
    text:
      other === null
        ? "A link token for a standby cluster was created, and no site has used it."
        : isCeded
          ? `This site has stopped its primary for a site switchover to ${other}, and is waiting for that site's answer${problem === null ? "" : `: ${problem}`}.`
          : `The site ${other} is this site's standby cluster: ${streamText}.`,
  };
}

/** Returns the warnings about the source, the linked site, and the sites that were unlinked. */
export function describeSiteWarnings(snapshot: ClusterSnapshot, wallMs: number): Warning[] {
  return [
    ...describeWritingUnlinkedSites(snapshot),
    ...describeStreamWarnings(snapshot, wallMs),
    ...describeUnreadableSourceWal(snapshot),
  ];
}

function describeWritingUnlinkedSites(snapshot: ClusterSnapshot): Warning[] {
  const { leaderId } = snapshot.raft;
  const rivals = (leaderId === null ? null : statusOf(snapshot, leaderId))?.rivalSites ?? [];
  return removedLinksOf(snapshot.state).flatMap(({ link: { id, other } }) => {
    const sign = rivals.find(({ linkId }) => linkId === id)?.sign;
    if (sign === undefined) return [];
    const evidenceText =
      sign === "writes"
        ? "has a primary of its own"
        : "has removed the link too, which only a site with a primary can do";
    return {
      code: "unlinked-site-writes",
      about: id,
      reporters: [],
      text: `The site ${other.name}, which was unlinked from this one, ${evidenceText}. Both may accept writes, so their data can diverge (split brain).`,
      hint: "If that is a mistake, move the clients to one site, save what only the other has, and stop its hosts. If the two should be independent, run 'guacamole confirm unlinked-site'.",
    };
  });
}

/**
 * Warns if the login may not read the source's WAL files. Such a login is refused for a new standby cluster,
 * but this cluster may be older than that check, or the grant may have been revoked.
 */
function describeUnreadableSourceWal(snapshot: ClusterSnapshot): Warning[] {
  const { following } = snapshot.state;
  if (following?.source == null) return [];
  const primary = statusOf(snapshot, following.headId)?.source?.primary;
  if (primary?.hidesWal !== true) return [];
  const { user } = following.source;
  const text = `${describeMissingWalReadGrants(user)}. Replication continues.`;
  return [
    {
      code: "source-uncompared",
      reporters: [],
      text,
      hint: describeWalReadGrantRemedy(user, primary.address),
    },
  ];
}

/**
 * Warns if the standby cluster is not streaming or the link has a problem, because such a site is no reliable
 * copy.
 */
function describeStreamWarnings(snapshot: ClusterSnapshot, wallMs: number): Warning[] {
  const site = describeSite(snapshot, wallMs);
  const { operations, link } = snapshot.state;
  const isChanging = operations.some(
    ({ kind, status }) => status === "running" && ["initialize", "handover", "promotion"].includes(kind),
  );
  if (
    site === null ||
    (site.isStreaming === true && site.problem === null) ||
    link?.other === null ||
    isChanging
  )
    return [];
  const majorMismatch = describeMajorMismatch(snapshot);
  if (majorMismatch !== null) return [{ code: "site-not-streaming", reporters: [], ...majorMismatch }];
  if (linkStatusOf(snapshot)?.isOlder === true)
    return [{ code: "site-not-streaming", reporters: [], text: site.text, hint: OLDER_SITE_HINT }];
  const hint =
    differingSiteDataOf(snapshot.state) !== null
      ? "Its members serve reads, so save what you need first, for example with pg_dump."
      : site.role === "standby"
        ? "Check the source, and the network path to it. If it is lost, 'guacamole site promote --dry-run' shows what a promotion would lose."
        : `Run 'guacamole status' on ${site.other}. If that site is gone for good, run 'guacamole site unlink'.`;
  return [{ code: "site-not-streaming", reporters: [], text: site.text, hint }];
}
