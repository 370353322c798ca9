/** Describes the results of a standby cluster's readiness test, for users on either site. */
import { formatDuration } from "../../base/duration.ts";
import { READINESS_AGE_MS_MAX, type ReadinessTestResult } from "../../cluster/site/readiness-results.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { sanitizedText } from "./link-client.ts";
import type { ReadinessDocument } from "./site-documents.ts";

/**
 * Describes the last test result, from the status of this site's Raft leader. Null if this cluster neither is
 * nor has a standby cluster.
 */
export function describeLastReadinessTest(snapshot: ClusterSnapshot): ReadinessDocument | null {
  const { state, raft } = snapshot;
  const site = state.following == null ? state.link?.other?.name : state.name;
  if (site === undefined) return null;
  const isLeaderReachable = raft.leaderId !== null && !isUnreachable(snapshot, raft.leaderId);
  const status = isLeaderReachable ? statusOf(snapshot, raft.leaderId) : null;
  return describeReadinessTest(site, state.following == null ? status?.link?.trial : status?.trial);
}

/**
 * Describes a test result.
 * @param site the name of the standby cluster.
 * @param trial the result, which may come from a later release, or null or undefined if there is none.
 */
export function describeReadinessTest(
  site: string,
  trial: ReadinessTestResult | null | undefined,
): ReadinessDocument {
  if (trial == null)
    return {
      state: "untried",
      triedAgoMs: null,
      checks: [],
      text: `It is not known whether ${site} is ready to become the primary site: it has reported no readiness test.`,
    };
  const isStale = trial.ageMs > READINESS_AGE_MS_MAX;
  const checks = trial.checks.map(({ subject, state, text }) => ({
    subject: sanitizedText(subject),
    state: state === "lacking" || (state === "ready" && !isStale) ? state : ("untried" as const),
    text: sanitizedText(text),
  }));
  const subjectsWith = (wantedState: string) =>
    checks.flatMap(({ subject, state }) => (state === wantedState ? subject : [])).join(", ");
  const [lacking, untried] = [subjectsWith("lacking"), subjectsWith("untried")];
  const ageText =
    trial.ageMs < 1_000 ? "just now" : `${formatDuration(Math.round(trial.ageMs / 1_000) * 1_000)} ago`;
  const result = { triedAgoMs: trial.ageMs, checks };
  if (lacking !== "")
    return {
      state: "lacking",
      ...result,
      text: `${site} is not fully ready to become the primary site (tested ${ageText}). Failed: ${lacking}.`,
    };
  if (isStale)
    return {
      state: "untried",
      ...result,
      text: `It is not known whether ${site} is still ready to become the primary site: its last readiness test was ${ageText}.`,
    };
  if (untried !== "")
    return {
      state: "untried",
      ...result,
      text: `${site} is ready to become the primary site, as far as that could be tested (${ageText}). Not tested: ${untried}.`,
    };
  return {
    state: "ready",
    ...result,
    text: `${site} is ready to become the primary site. Tested ${ageText}: ${subjectsWith("ready")}.`,
  };
}

/** Returns the sentences about everything that is not known to be ready. */
export function describeUnreadyChecks({
  state,
  checks,
  text,
  triedAgoMs,
}: ReadinessDocument): readonly string[] {
  if (state === "ready") return [];
  const isStale = triedAgoMs === null || triedAgoMs > READINESS_AGE_MS_MAX;
  const doubts = checks.filter((each) => each.state === "lacking" || (each.state === "untried" && !isStale));
  return [...(isStale ? [text] : []), ...doubts.map((each) => each.text)];
}

/** Returns one warning for each check that was tested and has failed. */
export function describeUnreadySite(snapshot: ClusterSnapshot): Warning[] {
  const { leaderId } = snapshot.raft;
  const reporters = snapshot.state.members.flatMap(({ id, name }) => (id === leaderId ? name : []));
  return (describeLastReadinessTest(snapshot)?.checks ?? [])
    .filter(({ state }) => state === "lacking")
    .map(({ subject, text }) => ({
      code: "site-unready",
      about: subject,
      reporters,
      text,
      hint: "That site would lack this after a site switchover or a promotion. The test is repeated automatically; 'guacamole site show' lists all results.",
    }));
}
