import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { formatCount, formatList } from "./format-text.ts";

/**
 * Describes which standbys a commit waits for, by the synchronous standbys that are in effect rather than by
 * the configured mode.
 */
export function durabilityOf({ reign, durability, warnings }: ClusterDocument): {
  readonly short: string;
  readonly long: string;
} {
  if (reign === null) return { short: "None yet", long: "This cluster has no primary." };
  const { k } = reign.cohort;
  const changingNotice = reign.pendingCohort === null ? "" : " The synchronous standbys are changing.";
  if (k === 0) {
    const short = durability.mode === "async" ? "Asynchronous" : "On one host";
    return {
      short,
      long: `A commit waits for no standby, and can be lost with the primary.${changingNotice}`,
    };
  }
  if (warnings.some(({ code }) => code === "commits-unguarded"))
    return {
      short: "Some on one host",
      long: `Commits wait for ${formatAwaitedStandbys(reign.cohort)}, but not where synchronous_commit is lowered.${changingNotice}`,
    };
  return {
    short: `On ${formatCount(k + 1, "host")}`,
    long: `Each commit waits for ${formatAwaitedStandbys(reign.cohort)}.${changingNotice}`,
  };
}

/** Formats the standbys that a commit waits for, such as `m2 or m3` or `2 of m2, m3 and m4`. */
export function formatAwaitedStandbys({
  k,
  standbys,
}: {
  readonly k: number;
  readonly standbys: readonly string[];
}): string {
  if (k === 0) return "no standby";
  if (standbys.length < k)
    return `${formatCount(k, "synchronous standby")}, but there is ${standbys.length === 0 ? "none" : `only ${formatList(standbys)}`}`;
  if (k === standbys.length) return formatList(standbys);
  return k === 1 ? formatList(standbys, "disjunction") : `${k} of ${formatList(standbys)}`;
}
