/**
 * Describes a cluster's relation to its source or to its linked site, and the warnings about that relation.
 */

import { renderBytes } from "../../base/byte-size.ts";
import { sourceOf } from "../../cluster/site/followed-reign.ts";
import type { Following } from "../../cluster/site/following.ts";
import { howToCompare, whyUncompared } from "../../cluster/site/judge-source.ts";
import type { Link } from "../../cluster/site/link.ts";
import { otherData } from "../../cluster/site/site-major.ts";
import { unlinkedOf } from "../../cluster/site/unlinked.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { describeMajorsApart } from "./describe-majors-apart.ts";
import { describeLastTrial } from "./describe-readiness.ts";
import type { SiteDocument } from "./site-documents.ts";

/** Returns the site document. Null if the cluster is not a standby cluster, and has no link. */
export function describeSite(snapshot: ClusterSnapshot, wallMs: number): SiteDocument | null {
  const { following, link } = snapshot.state;
  const site =
    following != null
      ? describeFollowing(snapshot, following, wallMs)
      : link == null
        ? null
        : describeWriting(snapshot, link);
  const apart = describeMajorsApart(snapshot);
  if (site === null) return null;
  const readiness = describeLastTrial(snapshot);
  if (apart === null) return { ...site, ...(readiness && { readiness }) };
  return { ...site, isStreaming: false, lagBytes: null, problem: apart.text, text: apart.text };
}

function describeFollowing(snapshot: ClusterSnapshot, following: Following, wallMs: number): SiteDocument {
  const { state } = snapshot;
  const { headId, address, history, halt, ending } = following;
  const head = memberName(state, headId);
  const other = state.link?.other?.name ?? null;
  const status = isUnreachable(snapshot, headId) ? null : statusOf(snapshot, headId);
  const standby = status?.postgres.kind === "standby" ? status.postgres : null;
  const look = status?.source;
  const receiver = standby?.walReceiver;
  const isSilent = receiver?.silentMs !== undefined;
  const isStreaming = status === null ? null : receiver?.status === "streaming" && !isSilent;
  const found = look?.primary ?? null;
  // The probe is some seconds old, so the source's position is compared with the WAL that had been received
  // at that time.
  const receivedLsn = found?.timeline === history.timeline ? look?.receivedLsn : undefined;
  const lagBytes = found === null || receivedLsn === undefined ? null : Math.max(0, found.lsn - receivedLsn);
  const hosts = look?.hosts.map((each) => `${each.address}: ${each.problem ?? `a ${each.state}`}`).join("; ");
  const why =
    status === null
      ? `${head} does not answer`
      : look !== undefined && found === null
        ? `${head} finds no host of the source that accepts writes (${hosts})`
        : found !== null && found.timeline < history.timeline
          ? `${found.address} is on timeline ${found.timeline}, but this site is already on timeline ${history.timeline}`
          : found !== null && found.systemIdentifier !== state.systemIdentifier
            ? `${found.address} is a different database cluster: its system identifier is ${found.systemIdentifier}`
            : `${head} is not streaming: ${isSilent ? "the source is not responding" : (status.detail ?? status.reason)}`;
  const problem = halt ?? (isStreaming === true || ending !== null ? null : why);
  const whom =
    other === null
      ? (address ?? "its source")
      : `the site ${other}${address === null ? "" : ` (${address})`}`;
  const how = problem ?? `${head} streams${lagBytes === null ? "" : `, ${renderBytes(lagBytes)} behind`}`;
  return {
    role: ending === null ? "standby" : "promoting",
    other,
    hosts: [...(sourceOf(state)?.hosts ?? [])],
    source: address,
    head,
    isStreaming,
    lagBytes,
    heardAgoMs: look?.lastFound === undefined ? null : Math.max(0, wallMs - look.lastFound.atMs),
    problem,
    text:
      ending !== null
        ? `This site has stopped replicating from ${whom}, and is being promoted.`
        : halt === undefined
          ? `This site is a standby cluster of ${whom}: ${how}.`
          : `This site has stopped replicating from ${whom}: ${halt}. 'guacamole site promote' makes this site writable with its own data; 'guacamole site set --anew' discards that data and clones the source again.`,
  };
}

function describeWriting(snapshot: ClusterSnapshot, link: Link): SiteDocument {
  const { leaderId } = snapshot.raft;
  const seen = leaderId === null ? undefined : statusOf(snapshot, leaderId)?.link;
  const other = link.other?.name ?? null;
  const lagBytes = seen?.lagBytes ?? null;
  const problem =
    other === null ? null : seen === undefined ? "no member has reported on the link" : seen.problem;
  const how =
    problem ?? (lagBytes === null ? "it is not streaming" : `it streams, ${renderBytes(lagBytes)} behind`);
  const isCeded = link.own.offer !== null;
  return {
    role: isCeded ? "ceded" : "primary",
    other,
    hosts: [...(link.other?.postgresAddresses ?? [])],
    source: null,
    head: null,
    isStreaming: other === null || seen === undefined ? null : lagBytes !== null,
    lagBytes,
    heardAgoMs: seen?.heardAgoMs ?? null,
    problem,
    text:
      other === null
        ? "A link token for a standby cluster was created, and no site has used it."
        : isCeded
          ? `This site has stopped its primary for a site switchover to ${other}, and is waiting for that site's answer${problem === null ? "" : `: ${problem}`}.`
          : `The site ${other} is this site's standby cluster: ${how}.`,
  };
}

/** Returns the warnings about the source, the linked site, and the sites that were unlinked. */
export function describeSiteTroubles(snapshot: ClusterSnapshot, wallMs: number): Warning[] {
  return [...describeRivals(snapshot), ...describeStream(snapshot, wallMs), ...describeUncompared(snapshot)];
}

function describeRivals(snapshot: ClusterSnapshot): Warning[] {
  const { leaderId } = snapshot.raft;
  const rivals = (leaderId === null ? null : statusOf(snapshot, leaderId))?.rivalSites ?? [];
  return unlinkedOf(snapshot.state).flatMap(({ link: { id, other } }) => {
    const sign = rivals.find(({ linkId }) => linkId === id)?.sign;
    if (sign === undefined) return [];
    const what =
      sign === "writes"
        ? "has a primary of its own"
        : "has removed the link too, which only a site with a primary can do";
    return {
      code: "unlinked-site-writes",
      about: id,
      reporters: [],
      text: `The site ${other.name}, which was unlinked from this one, ${what}. Both may accept writes, so their data can diverge (split brain).`,
      hint: "If that is a mistake, move the clients to one site, save what only the other has, and stop its hosts. If the two should be independent, run 'guacamole confirm unlinked-site'.",
    };
  });
}

/**
 * Warns if the login may not read the source's WAL files. Such a login is refused for a new standby cluster,
 * but this cluster may be older than that check, or the grant may have been revoked.
 */
function describeUncompared(snapshot: ClusterSnapshot): Warning[] {
  const { following } = snapshot.state;
  if (following?.source == null) return [];
  const primary = statusOf(snapshot, following.headId)?.source?.primary;
  if (primary?.hidesWal !== true) return [];
  const { user } = following.source;
  const text = `${whyUncompared(user)}. Replication continues.`;
  return [{ code: "source-uncompared", reporters: [], text, hint: howToCompare(user, primary.address) }];
}

/**
 * Warns if the standby cluster is not streaming or the link has a problem, because such a site is no reliable
 * copy.
 */
function describeStream(snapshot: ClusterSnapshot, wallMs: number): Warning[] {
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
  const apart = describeMajorsApart(snapshot);
  if (apart !== null) return [{ code: "site-not-streaming", reporters: [], ...apart }];
  const hint =
    otherData(snapshot.state) !== null
      ? "Its members serve reads, so save what you need first, for example with pg_dump."
      : site.role === "standby"
        ? "Check the source, and the network path to it. If it is lost, 'guacamole site promote --dry-run' shows what a promotion would lose."
        : `Run 'guacamole status' on ${site.other}. If that site is gone for good, run 'guacamole site unlink'.`;
  return [{ code: "site-not-streaming", reporters: [], text: site.text, hint }];
}
