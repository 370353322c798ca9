/**
 * Prepares the warnings of `guacamole status` for the cluster state, where the start and the end of each
 * warning become events.
 */

import { heardStatus } from "../../cluster/monitoring/hearing.ts";
import type { BegunWarning, OpenWarning } from "../../cluster/monitoring/open-warnings.ts";
import type { WarningCode } from "../../cluster/monitoring/warning-codes.ts";
import { memberByName, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, seenPrimary } from "../cluster-snapshot.ts";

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

/** The warnings that a member can detect while its PostgreSQL is down. */
const OF_HOST: ReadonlySet<string> = new Set<WarningCode>([
  ...(["disk-full", "disk-low", "name-unresolved", "certificate", "audit-syslog", "loop-failing"] as const),
  ...(["notifications-failing", "releases-differ", "postgres-untested", "member-unreachable"] as const),
  "host-file-ignored",
]);

/**
 * Checks whether an open warning that was not found again has really cleared. Its absence proves nothing if a
 * reporting member has no current status, or if the warning needs a PostgreSQL that does not answer. A
 * `disk-low` warning also stays open while the same disk has `disk-full`.
 */
export function canTell(
  snapshot: ClusterSnapshot,
  found: readonly BegunWarning[],
  open: OpenWarning,
): boolean {
  const isFull = ({ code, member, about }: BegunWarning) =>
    code === "disk-full" && member === open.member && about === open.about;
  if (open.code === "disk-low" && found.some(isFull)) return false;
  if (open.reporters === null) return seenPrimary(snapshot) !== null;
  return open.reporters.every((name) => {
    const member = memberByName(snapshot.state, name);
    if (member === undefined) return true;
    const status = heardStatus(snapshot, member.id);
    if (status === null || OF_HOST.has(open.code)) return status !== null;
    const isServing = status.postgres.kind === "primary" || status.postgres.kind === "standby";
    return isServing && status.checks?.refusal === undefined && seenPrimary(snapshot) !== null;
  });
}

/**
 * Returns the warning that a member raises by itself while it knows no Raft leader. The text comes from
 * `guacamole status` if that has such a warning. It may have none, because the connections to the other
 * members may still be open.
 */
export function leaderlessWarning(snapshot: ClusterSnapshot, [told]: readonly FoundWarning[]): BegunWarning {
  const member = memberName(snapshot.state, snapshot.selfId);
  return recorded({
    code: "majority-lost",
    member,
    text: `${member}: ${told?.text ?? "This member cannot reach a Raft leader. Unless the other members have one, failover and configuration changes are impossible."}`,
    hint: told?.hint ?? "'guacamole consensus' on each host shows which members it can reach.",
  });
}

const TEXT_MAX = 1_000;

/** Converts a warning to the form that the cluster state stores, and truncates long texts. */
export function recorded({ code, member, about, reporters, text, hint }: FoundWarning): BegunWarning {
  return {
    code,
    member: member ?? null,
    about: about === undefined ? null : cut(about),
    reporters: reporters ?? (member === undefined ? null : [member]),
    text: cut(text),
    hint: cut(hint),
  };
}

function cut(text: string): string {
  return text.length <= TEXT_MAX ? text : `${text.slice(0, TEXT_MAX).toWellFormed()}…`;
}
