import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { worstWarning } from "../../api/status/worst-warning.ts";
import { clauseToSentence, formatList, type Tone } from "../parts/format-text.ts";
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

const WRITES_ACCEPTED = "Writes are accepted";

/**
 * Returns the banner. Its headline says what is down, and whether writes go on. If nothing is down and writes
 * are known to go on, the headline is the worst warning.
 */
export function statusBannerOf(cluster: ClusterDocument, isStale: boolean): StatusBanner {
  const writes = writeAvailabilityOf(cluster, isStale);
  if (isStale) return writes;
  const worst = writes.tone === "good" || writes.tone === "warn" ? worstWarning(cluster) : null;
  const tone = worst === null ? writes.tone : worst.severity === "critical" ? "bad" : "warn";
  const outages = describeOutages(cluster);
  if (outages.length === 0 && !cluster.isWritableUnknown)
    return worst === null
      ? writes
      : { ...writes, tone, headline: worst.text, reason: `${writes.headline}. ${writes.reason}` };
  const clauses = [...outages, writes.headline === WRITES_ACCEPTED ? "Writes continue" : writes.headline];
  const isRepetition = cluster.warnings[0]?.code === "member-unreachable";
  const reason = worst === null || isRepetition ? writes.reason : `${writes.reason} ${worst.text}`;
  return { ...writes, tone, headline: `${clauses.join(". ")}.`, reason };
}

/** Returns a clause for each kind of outage, which names all the members that have it. */
function describeOutages({ members, raft, freshness }: ClusterDocument): readonly string[] {
  const membersByOutage = Map.groupBy(members, outageOf);
  return [...membersByOutage].flatMap(([outage, affected]) => {
    if (outage === null) return [];
    const names = formatList(affected.map(({ name }) => name));
    const are = affected.length === 1 ? "is" : "are";
    if (outage === "maintenance") return `${names} ${are} in maintenance`;
    if (outage === "stopped" || outage === "unresponsive") return `PostgreSQL is ${outage} on ${names}`;
    // Without a leader, the answering member may be the one that is cut off.
    if (raft.leader === null) return `${freshness.answeredBy} cannot reach ${names}`;
    return outage === "down" ? `${names} ${are} down` : `${names} ${are} not responding`;
  });
}

/** Classifies what is wrong with a member. One whose server is still seen in a stream is only `silent`. */
function outageOf({ state, stopped, hasOpenStream }: MemberDocument) {
  if (stopped?.isHostAway === true) return "maintenance";
  if (state === "unreachable") return hasOpenStream ? "silent" : "down";
  return state === "stopped" || state === "unresponsive" ? state : null;
}

/**
 * Describes whether writes are accepted. The result says neither yes nor no if the answering member cannot
 * know.
 */
export function writeAvailabilityOf(cluster: ClusterDocument, isStale: boolean): StatusBanner {
  const { isWritable, members, freshness, raft, reign } = cluster;
  const member = freshness.answeredBy;
  const reason = clauseToSentence(cluster.writableReason, ["guacamole", ...members.map(({ name }) => name)]);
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
  if (cluster.isWritableUnknown && cluster.isReadOnlyByDefault !== true)
    return {
      tone: isWritable ? "warn" : "bad",
      headline: "It is unknown whether writes continue",
      reason,
      since,
    };
  if (isWritable) {
    if (cluster.isReadOnlyByDefault === true) {
      const readOnlyReason = `default_transaction_read_only is on for ${reign?.primary}: it refuses writes, unless a session turns that off.`;
      return { tone: "bad", headline: "Writes are refused by default", reason: readOnlyReason, since };
    }
    const headline = WRITES_ACCEPTED;
    if (raft.leader === null)
      return {
        tone: "warn",
        headline,
        reason: `${reason} ${member} cannot reach a Raft leader.`,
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
