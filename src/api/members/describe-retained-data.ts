/**
 * Warnings about a member's data directory that guacamole leaves untouched until an operator decides what to
 * do with it (`decision/failover/data-gate.ts`).
 */

import type { ManualRestore } from "../../cluster/backup/restore.ts";
import { whyDataUnknown } from "../../cluster/failover/known-data.ts";
import { keptDataOf, lostWalIn } from "../../cluster/failover/lost-commits.ts";
import type { Member } from "../../cluster/member.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { type ClusterSnapshot, statusOf, writability } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

export function describeRetainedData(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap((member) => {
    const status = statusOf(snapshot, member.id);
    if (member.data === "replace") return [];
    const lost = status === null ? keptDataOf(member) : lostWalIn(snapshot.state, status);
    if (lost !== null && status?.foundRestore === undefined)
      return [describeLostCommits(snapshot, member, lost.failover)];
    if (status === null) return [];
    if (status.reason === "delayed-data-kept") return [describeRetainedDelayedData(member, status)];
    const found = status.foundRestore ?? replacedDataOf(snapshot, member, status);
    return found === null ? [] : [describeReplacedData(snapshot, member, found)];
  });
}

/**
 * Detects a replaced data directory by comparing the member's status with what the cluster state has recorded
 * about its data.
 */
function replacedDataOf(
  snapshot: ClusterSnapshot,
  member: Member,
  status: MemberStatus,
): ManualRestore | null {
  // A status that is older than the latest record of the member's data may show less WAL than that record, so
  // only a later status is compared.
  const isStatusLater = status.logIndex > (member.logIndex ?? 0);
  const doubt = isStatusLater ? whyDataUnknown(snapshot, status) : null;
  return doubt?.kind === "other"
    ? { foundBy: doubt.why, phase: "in-place", reached: null, problem: null }
    : null;
}

const TEXTS_BY_PHASE: Readonly<Partial<Record<ManualRestore["phase"], string>>> = {
  recovering: "It is being recovered",
  failed: "It could not be recovered",
};

function describeReplacedData(
  { state: { reign } }: ClusterSnapshot,
  { id, name }: Member,
  found: ManualRestore,
): Warning {
  const { phase, foundBy, reached, problem } = found;
  const state = TEXTS_BY_PHASE[phase] ?? "It waits for your decision";
  const recoveryEndText = reached === null ? "" : ` Recovery ended: ${reached}.`;
  const problemText = problem === null ? "" : ` ${problem}.`;
  const hints = [
    phase === "failed" ? "'guacamole restore status' shows what restore_command printed." : null,
    phase === "in-place"
      ? "If that is a mistake, put the right data back: it is tested again at each start."
      : null,
    reign !== null && reign.primaryId !== id
      ? `'guacamole member reinit ${name}' discards that data, and clones ${name} from the primary.`
      : null,
    `'guacamole restore adopt ${name}' makes it the cluster's data: everything that was written since is lost.`,
  ];
  return {
    code: "restored-by-hand",
    member: name,
    text: `The data directory of ${name} was replaced outside guacamole: ${foundBy}. ${state}.${recoveryEndText}${problemText}`,
    hint: hints.filter((hint) => hint !== null).join(" "),
  };
}

function describeLostCommits(
  snapshot: ClusterSnapshot,
  { name, postgresAddress }: Member,
  failover: number,
): Warning {
  const { isWritable, reason } = writability(snapshot);
  const isBlocking = !isWritable && snapshot.state.reign?.fence === null;
  const waitText = isBlocking ? ` Commits wait meanwhile: ${reason}.` : "";
  return {
    code: "lost-commits-kept",
    member: name,
    text: `Failover ${failover} may have lost acknowledged commits: ${name} has WAL that the primary lacks. Its data is kept, so it does not follow the primary, and acknowledges no commits.${waitText}`,
    hint: `Copy the missing rows from ${name} with psql or pg_dump: it is read-only at ${postgresAddress}. Then 'guacamole member reinit ${name}' discards that data, and clones ${name} from the primary. Or 'guacamole restore adopt ${name}' makes it the cluster's data: everything that was written since failover ${failover} is lost.`,
  };
}

function describeRetainedDelayedData({ name }: Member, { detail }: MemberStatus): Warning {
  return {
    code: "delayed-data-kept",
    member: name,
    text: `${name} cannot follow the primary any more: ${detail}. It is a delayed standby, so its older data is kept in its data directory, and receives no more changes.`,
    hint: `Read what you need from it. Then 'guacamole member reinit ${name}' discards that data, and clones ${name} again.`,
  };
}
