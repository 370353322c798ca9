/**
 * Prepares the warnings of `guacamole status` for the cluster state, where the start and the end of each
 * warning become events.
 */

import { currentStatusOf } from "../../cluster/monitoring/current-status.ts";
import type { BegunWarning, OpenWarning } from "../../cluster/monitoring/open-warnings.ts";
import type { WarningCode } from "../../cluster/monitoring/warning-codes.ts";
import { memberByName, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, reachablePrimaryOf } from "../cluster-snapshot.ts";

/**
 * A warning as a check finds it. A warning is identified by its `code`, `member` and `about`, so a change of
 * its text does not make it a new one.
 */
export interface FoundWarning {
  readonly code: WarningCode;
  readonly text: string;
  readonly hint: string;
  /** The name of the affected member. If absent, the warning concerns no single member. */
  readonly member?: string;
  /**
   * The affected object, such as a disk, a slot or a database. Absent if the code and the member identify the
   * warning.
   */
  readonly about?: string;
  /**
   * The names of the members whose current status is needed to know that the warning has cleared. If absent,
   * that is `member`, or else the primary.
   */
  readonly reporters?: readonly string[];
}

/** The warnings that `guacamole status` shows once for all affected members, which are their `reporters`. */
const GROUPED_WARNING_CODES: ReadonlySet<WarningCode> = new Set([
  ...(["cancels-unheld", "collation-differs", "database-unusable", "name-unresolved"] as const),
  ...(["postgres-untested", "postgres-updated", "superuser-locked-out"] as const),
]);

/** Returns the names of the members that a warning is about. It has none if it is about the cluster. */
export function affectedMembersOf({ code, member, reporters = [] }: FoundWarning): readonly string[] {
  if (member !== undefined) return [member];
  return GROUPED_WARNING_CODES.has(code) ? reporters : [];
}

/** The warnings that a member can detect while its PostgreSQL is down. */
const HOST_WARNING_CODES: ReadonlySet<string> = new Set<WarningCode>([
  ...(["disk-full", "disk-low", "name-unresolved", "certificate", "audit-syslog", "loop-failing"] as const),
  ...(["notifications-failing", "releases-differ", "postgres-untested", "member-unreachable"] as const),
  "host-file-ignored",
]);

/**
 * Checks whether an open warning that was not found again has really cleared. Its absence proves nothing if a
 * reporting member has no current status, or if the warning needs a PostgreSQL that does not answer. A
 * `disk-low` warning also stays open while the same disk has `disk-full`.
 */
export function canConfirmCleared(
  snapshot: ClusterSnapshot,
  foundWarnings: readonly BegunWarning[],
  openWarning: OpenWarning,
): boolean {
  const isSameDiskFull = ({ code, member, about }: BegunWarning) =>
    code === "disk-full" && member === openWarning.member && about === openWarning.about;
  if (openWarning.code === "disk-low" && foundWarnings.some(isSameDiskFull)) return false;
  if (openWarning.reporters === null) return reachablePrimaryOf(snapshot) !== null;
  return openWarning.reporters.every((name) => {
    const member = memberByName(snapshot.state, name);
    if (member === undefined) return true;
    const status = currentStatusOf(snapshot, member.id);
    if (status === null || HOST_WARNING_CODES.has(openWarning.code)) return status !== null;
    const isServing = status.postgres.kind === "primary" || status.postgres.kind === "standby";
    return isServing && status.checks?.refusal === undefined && reachablePrimaryOf(snapshot) !== null;
  });
}

/**
 * Returns the warning that a member raises by itself while it knows no Raft leader. The text comes from
 * `guacamole status` if that has such a warning. It may have none, because the connections to the other
 * members may still be open.
 */
export function leaderlessWarning(
  snapshot: ClusterSnapshot,
  [statusWarning]: readonly FoundWarning[],
): BegunWarning {
  const member = memberName(snapshot.state, snapshot.selfId);
  return toBegunWarning({
    code: "majority-lost",
    member,
    text: `${member}: ${statusWarning?.text ?? "This member cannot reach a Raft leader. Unless the other members have one, failover and configuration changes are impossible."}`,
    hint: statusWarning?.hint ?? "'guacamole consensus' on each host shows which members it can reach.",
  });
}

const TEXT_LENGTH_MAX = 1_000;

/** Converts a warning to the form that the cluster state stores, and truncates long texts. */
export function toBegunWarning({ code, member, about, reporters, text, hint }: FoundWarning): BegunWarning {
  return {
    code,
    member: member ?? null,
    about: about === undefined ? null : truncate(about),
    reporters: reporters ?? (member === undefined ? null : [member]),
    text: truncate(text),
    hint: truncate(hint),
  };
}

function truncate(text: string): string {
  return text.length <= TEXT_LENGTH_MAX ? text : `${text.slice(0, TEXT_LENGTH_MAX).toWellFormed()}…`;
}
