/**
 * The part of an adoption's plan that predicts whether each existing standby can follow the cluster's
 * primary. The final decision is made later by the standby's supervisor, when it adopts the standby.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { CLONE_INSTEAD_REMEDY, type HistoryFacts, whyDataCannotFollowPrimary } from "./existing-data.ts";
import { type AdoptionHost, type AdoptionInput, standbyHosts } from "./host.ts";
import type { PlanPart } from "./part.ts";

/** The lag above which the plan warns. A standby that keeps up is less far behind, even for a moment. */
const LAG_WARNING_BYTES = 64 * 2 ** 20;

/**
 * Checks the standbys' histories. A standby that could not be adopted is an obstacle, because the operator
 * relies on it.
 */
export function planStandbys(adoption: AdoptionInput): PlanPart {
  const primary = adoption.primary.facts.history;
  // `planServers` already reports a second primary as an obstacle.
  const hosts = standbyHosts(adoption).filter(({ data }) => data?.serves !== "primary");
  const verdicts = hosts.map((host) => ({ host, why: whyNotAdoptable(host.facts.history, primary) }));
  return {
    obstacles: verdicts.flatMap(({ host, why }) =>
      why === null
        ? []
        : [`The data on ${host.member.name} cannot follow the primary: ${why}. ${CLONE_INSTEAD_REMEDY}.`],
    ),
    warnings: verdicts.flatMap(({ host, why }) => (why === null ? standbyWarnings(host, primary) : [])),
  };
}

/** Returns why a standby's data cannot follow the primary, or null if no reason is known. */
function whyNotAdoptable(standby: HistoryFacts | null, primary: HistoryFacts | null): string | null {
  if (standby === null) return "its control file or its WAL cannot be read";
  if (primary === null) return null;
  const { newestLsn } = standby;
  const { systemIdentifier, checkpoint, ancestors, newestTimeline } = primary.data;
  // The primary's timeline history is read for its last checkpoint. For a moment after a promotion that
  // checkpoint is still on the previous timeline, and the standby cannot be judged.
  if (checkpoint.timeline !== newestTimeline && standby.data.newestTimeline >= checkpoint.timeline)
    return null;
  const why = whyDataCannotFollowPrimary(
    { ...standby.data, continuesAfter: (lsn) => newestLsn > lsn },
    { systemIdentifier, timeline: checkpoint.timeline, ancestors },
  );
  if (why !== null) return why;
  return newestLsn < primary.fromLsn
    ? "it is so far behind that the primary no longer has its newest WAL"
    : null;
}

function standbyWarnings(
  { member: { name }, data, facts }: AdoptionHost,
  primary: HistoryFacts | null,
): string[] {
  const risk = "It is taken over only if the primary still has its newest WAL after the restart";
  if (!facts.server.ok) {
    const condition = data?.serves === null ? "is stopped" : `could not be read (${facts.server.error})`;
    return [
      `The standby on ${name} ${condition}, so this plan lacks its settings, rules and replication slots. It gets the primary's settings and rules, and its slots stay. ${risk}`,
    ];
  }
  const lagBytes = (primary?.newestLsn ?? 0) - (facts.history?.newestLsn ?? 0);
  if (facts.slots?.receiver === null) return [`The standby on ${name} does not stream. ${risk}`];
  return lagBytes > LAG_WARNING_BYTES
    ? [`The standby on ${name} is ${renderBytes(lagBytes)} behind. ${risk}`]
    : [];
}
