/** What becomes an event when it begins and ends: the warnings of `status`. */

import { heardStatus } from "../../cluster/monitoring/hearing.ts";
import type { BegunWarning, OpenWarning } from "../../cluster/monitoring/open-warnings.ts";
import type { WarningCode } from "../../cluster/monitoring/warning-codes.ts";
import { memberByName, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, seenPrimary } from "../cluster-snapshot.ts";

/** A warning as it is found. It stays the same one while its code, `member` and `about` do, whatever its text says. */
export interface FoundWarning {
  readonly code: WarningCode;
  readonly text: string;
  readonly hint: string;
  /** Absent: it is about no single member. */
  readonly member?: string;
  /** A disk, a slot, a database. Absent: the code and the member say it all. */
  readonly about?: string;
  /** The members that must be heard to know that it has ended. Absent: `member`, or else the primary. */
  readonly reporters?: readonly string[];
}

/** A member finds these without its PostgreSQL. */
const OF_HOST: ReadonlySet<string> = new Set<WarningCode>([
  ...(["disk-full", "disk-low", "name-unresolved", "certificate", "audit-syslog", "loop-failing"] as const),
  ...(["notifications-failing", "releases-differ", "postgres-untested", "member-unreachable"] as const),
  "host-file-ignored",
]);

/** Whether a warning that is not found has ended. Nothing is known of a member that is not heard, or of a server that does not answer. */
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

/** What a member without a leader says by itself. Connections may still be open, so `status` may not have this warning. */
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

/** As the cluster state records it. */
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
