import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { worstWarning } from "../../api/status/worst-warning.ts";
import { clauseToSentence, type Tone } from "../parts/format-text.ts";
import { toneOf } from "../parts/member-tone.ts";

/**
 * The banner of the overview screen, which answers the first question in an incident: whether writes are
 * accepted.
 */
export interface StatusBanner {
  readonly tone: Tone;
  readonly headline: string;
  readonly reason: string;
  /**
   * The time since which no write has been accepted. Null if writes are accepted, or if the time is unknown.
   */
  readonly since: { readonly at: string; readonly isExact: boolean } | null;
}

/**
 * Returns the banner, whose headline is the worst current problem: that writes are not accepted (or not known
 * to be), or else the worst warning.
 */
export function statusBannerOf(cluster: ClusterDocument, isStale: boolean): StatusBanner {
  const writes = writeAvailabilityOf(cluster, isStale);
  const worst = worstWarning(cluster);
  if (worst === null || (writes.tone !== "good" && writes.tone !== "warn")) return writes;
  const tone = worst.severity === "critical" ? "bad" : "warn";
  return { ...writes, tone, headline: worst.text, reason: `${writes.headline}. ${writes.reason}` };
}

/**
 * Describes whether writes are accepted. The result says neither yes nor no if the answering member cannot
 * know.
 */
export function writeAvailabilityOf(cluster: ClusterDocument, isStale: boolean): StatusBanner {
  const { isWritable, members, freshness, raft, reign } = cluster;
  const member = freshness.answeredBy;
  const reason = clauseToSentence(
    cluster.writableReason,
    members.map(({ name }) => name),
  );
  const since = null;
  if (isStale) {
    const lastKnown = `Writes were ${isWritable ? "" : "not "}accepted when ${member} last answered.`;
    return { tone: "unknown", headline: `No answer from ${member}`, reason: lastKnown, since };
  }
  const { site } = cluster;
  if (site?.role === "standby" && !cluster.isCutOff) {
    const isHealthy = site.problem === null && members.every((each) => toneOf(each) === "good");
    return {
      tone: isHealthy ? "good" : "warn",
      headline: `Read-only: standby cluster of ${site.other ?? "a remote primary"}`,
      reason: site.text,
      since,
    };
  }
  if (isWritable) {
    if (cluster.isReadOnlyByDefault === true) {
      const readOnlyReason = `default_transaction_read_only is on for ${reign?.primary}: it refuses writes, unless a session turns that off.`;
      return { tone: "bad", headline: "Writes are refused by default", reason: readOnlyReason, since };
    }
    const headline = "Writes are accepted";
    if (raft.leader === null)
      return {
        tone: "warn",
        headline,
        reason: `${reason} ${member} cannot reach a Raft leader, so no failover is possible.`,
        since,
      };
    const isAtRisk = cluster.pauses.length > 0 || members.some((each) => toneOf(each) !== "good");
    return { tone: isAtRisk ? "warn" : "good", headline, reason, since };
  }
  if (cluster.isCutOff) {
    const doubt = `${member} cannot reach a majority of the members. If those are running and reach each other, they may have a primary that accepts writes.`;
    return {
      tone: "bad",
      headline: `${member} cannot tell whether writes are accepted`,
      reason: `${reason} ${doubt}`,
      since: cluster.unwritableSince ?? null,
    };
  }
  if (reign === null && site === undefined)
    return { tone: "busy", headline: "There is no primary yet", reason, since };
  return { tone: "bad", headline: "Writes are not accepted", reason, since: cluster.unwritableSince ?? null };
}
