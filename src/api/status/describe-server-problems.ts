/**
 * Warnings about servers that refuse sessions or have damaged pages, and about databases that cannot be used
 * on some host.
 */
import type { MemberId } from "../../base/ids.ts";
import { formatDamagedPage, unconfirmedDamageOf } from "../../cluster/member.ts";
import type { DatabaseProblem } from "../../cluster/status/database-problems.ts";
import { whyUnfitForSomeClients } from "../../cluster/status/fitness.ts";
import type { RefusalCause } from "../../cluster/status/refusal.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import { adviseOnSessions } from "./describe-contention.ts";
import { lacksSpaceToStart } from "./describe-disks.ts";
import { logPathOf } from "./log-path.ts";
import type { Warning } from "./warning.ts";

const automaticRepairHint = (name: string) =>
  `guacamole restarts PostgreSQL or fails over within seconds, if that is safe. Otherwise run 'guacamole member restart ${name}', which also resumes paused WAL replay`;

const REFUSAL_HINTS: Readonly<
  Record<RefusalCause, (name: string, snapshot: ClusterSnapshot, id: MemberId) => string>
> = {
  memory: (name) =>
    `${automaticRepairHint(name)}. Something deletes PostgreSQL's files in /dev/shm: 'guacamole doctor' on that host checks whether it is systemd's RemoveIPC.`,
  socket: (name) =>
    `${automaticRepairHint(name)}. Exclude [postgres] socket-dir from programs that clean up temporary files.`,
  "socket-directory": () =>
    "Create that directory, owned by PostgreSQL's user. guacamole then restarts PostgreSQL or fails over.",
  fault: (name, snapshot, id) =>
    `See ${logPathOf(snapshot, id)} on ${name}. Repair the host and run 'guacamole member restart ${name}'. If files of a standby's data are damaged: 'guacamole member reinit ${name}'.`,
  full: (name, snapshot, id) =>
    `A failover would not help. ${adviseOnSessions(snapshot, id, "the limit named in the warning")} If no superuser can log in either, stop the application, or run 'guacamole config set NAME=VALUE --restart' or 'guacamole member restart ${name}'. Neither needs a session.`,
  stopping: (name) =>
    `Somebody began a smart shutdown on ${name}, which waits for the open sessions. 'guacamole member restart ${name}' ends them.`,
};

const FREE_SPACE_HINT = "A disk of that host is full: free space on it.";

/**
 * Checks whether the member has a full disk. That may be the real cause of a failed login: a new session may
 * have to write a file, and PostgreSQL reports a failed write like a damaged file.
 */
function hasFullDisk(snapshot: ClusterSnapshot, id: MemberId): boolean {
  const status = statusOf(snapshot, id);
  return status !== null && lacksSpaceToStart(status);
}

/**
 * How long sessions must be refused before there is a warning. A server that shuts down, for example in a
 * restart, also refuses them for a moment.
 */
const REFUSAL_WARNING_AFTER_MS = 1_000;

export function describeRefusedSessions(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const refusal = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.checks?.refusal;
    if (refusal === undefined || refusal.forMs < REFUSAL_WARNING_AFTER_MS) return [];
    const { cause, why } = refusal;
    const refusedSessions =
      cause === "socket" || cause === "socket-directory"
        ? "sessions on its Unix socket, including guacamole's"
        : "new sessions";
    return [
      {
        code: cause === "full" ? "server-full" : "sessions-refused",
        member: name,
        text: `PostgreSQL on ${name} refuses ${refusedSessions}: ${why}.`,
        hint:
          cause === "fault" && hasFullDisk(snapshot, id)
            ? FREE_SPACE_HINT
            : REFUSAL_HINTS[cause](name, snapshot, id),
      },
    ];
  });
}

/**
 * Warns of damaged pages. The findings are stored in the cluster state, so they are shown even while the
 * member is unreachable.
 */
export function describeDamage(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  return state.members.flatMap((member): Warning[] => {
    const { id, name } = member;
    const damage = unconfirmedDamageOf(member);
    if (damage === null) return [];
    const switchover = id === state.reign?.primaryId ? "'guacamole switchover', and then " : "";
    return [
      {
        code: "pages-damaged",
        member: name,
        reporters: [],
        text: `PostgreSQL on ${name} has found ${formatDamagedPage(damage)} (checksum failure at ${toInstant(damage.atMs)}). There may be more: pages are checked only when they are read.`,
        hint: `Check the disk of that host; ${logPathOf(snapshot, id)} names the damaged file. If another member's data is intact, run ${switchover}'guacamole member reinit ${name}'. If you have repaired the damage: 'guacamole confirm damaged-pages'.`,
      },
    ];
  });
}

const DATABASE_WARNINGS_MAX = 5;

/**
 * Warns of databases that cannot be used or have another collation version. A problem that several members
 * report is shown once.
 */
export function describeDatabaseProblems(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const members = snapshot.state.members.filter(({ kind }) => kind === "data");
  const problems = members.flatMap(({ id, name: member }) => {
    const status = statusOf(snapshot, id);
    const isUnfit = whyUnfitForSomeClients(snapshot, status) !== null;
    return (status?.databases?.troubles ?? []).map((problem) => ({ ...problem, id, member, isUnfit }));
  });
  const groups = [...Map.groupBy(problems, ({ kind, why }) => `${kind} ${why}`).values()];
  return groups.slice(0, DATABASE_WARNINGS_MAX).flatMap((group): Warning[] => {
    const [first] = group;
    if (first === undefined) return [];
    const databases = [...new Set(group.map(({ database }) => database))];
    const subject = `${databases.length > 1 ? "The databases" : "The database"} ${databases.join(", ")}`;
    const reporters = [...new Set(group.map(({ member }) => member))];
    const memberNames = reporters.join(", ");
    if (first.kind === "version")
      return [
        {
          code: "collation-differs",
          about: first.database,
          reporters,
          text: `${subject} on ${memberNames}: ${first.why}. Indexes on text may give wrong results there.`,
          hint: `Give all hosts the same C library and ICU. If the new version is to stay, run REINDEX DATABASE on the primary, and then ${refreshStatementOf(first)}.`,
        },
      ];
    const isOnlyOnPrimary = members.length > 1 && group.every(({ id }) => id === reign?.primaryId);
    const unfitNames = [...new Set(group.filter(({ isUnfit }) => isUnfit).map(({ member }) => member))];
    const consequence =
      unfitNames.length === 0
        ? ""
        : ` Until that is repaired, ${unfitNames.join(" and ")} will take over only if no other member can, or if you name it.`;
    return [
      {
        code: "database-unusable",
        about: first.database,
        reporters,
        text: `${subject} cannot be ${first.kind === "login" ? "used" : "fully used"} on ${memberNames}: ${first.why}.${consequence}`,
        hint: `${first.kind === "login" && hasFullDisk(snapshot, first.id) ? FREE_SPACE_HINT : REMEDIES[first.kind]}${isOnlyOnPrimary ? " Meanwhile 'guacamole switchover' moves the primary to another host." : ""}`,
      },
    ];
  });
}

const REMEDIES = {
  login:
    "If that host lacks a locale, install it and run 'guacamole member restart NAME'. Otherwise see PostgreSQL's log there.",
  library:
    "Install its package on that host, or drop the extension or the setting session_preload_libraries that needs it.",
  collation: "Install its locale on that host and run 'guacamole member restart NAME'.",
} as const;

function refreshStatementOf({ name }: DatabaseProblem): string {
  return name === "" ? "ALTER DATABASE … REFRESH COLLATION VERSION" : "ALTER COLLATION … REFRESH VERSION";
}
