/**
 * The warnings and advice of `guacamole status` about protections (archiving, schedules, retention and backup
 * keys) that were turned off or are missing.
 */

import { isDrillWithoutBackups } from "../../cluster/backup/drill.ts";
import { hasProtection, membersWithArchivingOff } from "../../cluster/backup/protections.ts";
import type { Protection } from "../../cluster/monitoring/unconfirmed.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, reachablePrimaryOf, statusOf } from "../../decision/cluster-snapshot.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";
import type { Warning } from "../status/warning.ts";
import { PROTECTION_TEXTS, whilePrimaryClause } from "./announce-ended-protections.ts";
import { archiveChecksOf } from "./describe-restorable.ts";

/**
 * Returns the warning for a protection that was turned off, which nobody has confirmed yet.
 * @param origin a phrase that says when and by whom the change was made.
 */
export function describeDisabledProtection(
  state: ClusterState,
  protection: Protection,
  origin: string,
): Warning {
  const [name, loss] = PROTECTION_TEXTS[protection];
  const membersNotArchiving = protection === "archive" ? membersWithArchivingOff(state) : [];
  // After a major upgrade, earlier versions of the spec name the archive of another major version, so a
  // rollback to them is refused.
  const needsNewArchive =
    state.formerArchives !== undefined && (protection === "archive" || protection === "restore-command");
  const remedy = needsNewArchive
    ? "Set archive_mode=on, archive_command and restore_command with 'guacamole config set', for an archive that has no WAL of another major version."
    : "Set the values again, or go back to the version before it with 'guacamole spec rollback GENERATION'.";
  return {
    code: "protection-ended",
    text: `A change ${origin} ended ${name}${membersNotArchiving.length === 0 ? "" : whilePrimaryClause(state, membersNotArchiving)}: ${loss}.`,
    hint: `'guacamole spec history' shows the change. ${remedy}`,
  };
}

/**
 * Warns if a retention window or a restore test schedule is set without a WAL archive. Both promise a
 * restore, which needs the archive. This warning cannot be dismissed by a confirmation. It waits for a
 * running restart that turns archiving on.
 */
export function describeMissingArchive(snapshot: ClusterSnapshot): Warning[] {
  const { retention, rehearsal } = snapshot.state.spec.backups ?? {};
  const dependentSettings = [
    retention?.windowMs === undefined ? [] : "retention window",
    rehearsal?.schedule === undefined ? [] : "restore test schedule",
  ].flat();
  const why = dependentSettings.length === 0 ? null : whyNoArchive(snapshot);
  if (why === null) return [];
  const { restart } = snapshot.state;
  if (why === RESTART_PENDING && restart != null && restart.isPaused !== true) return [];
  return [
    {
      code: "archive-missing",
      text: `The ${dependentSettings.join(" and the ")} cannot work without a WAL archive: ${why}.`,
      hint:
        why === RESTART_PENDING
          ? "'guacamole restart --pending-only' starts archiving."
          : "Set up archiving with 'guacamole backup set --restart', and --archive-stanza NAME for pgBackRest or else --archive-dir DIRECTORY. Or turn these settings off with 'guacamole backup set --keep off --rehearse off'.",
    },
  ];
}

const RESTART_PENDING = "archive_mode is pending a restart";

/**
 * Returns why the cluster has no usable WAL archive, as a clause. Returns null if there is an archive, or if
 * that is unknown. It also returns null without a primary, as in a standby cluster, which archives nothing.
 */
function whyNoArchive(snapshot: ClusterSnapshot): string | null {
  const { state } = snapshot;
  if (state.reign === null) return null;
  const membersNotArchiving = membersWithArchivingOff(state);
  if (membersNotArchiving.length > 0)
    return `the spec turns archiving off${whilePrimaryClause(state, membersNotArchiving)}`;
  const primary = reachablePrimaryOf(snapshot) === null ? null : statusOf(snapshot, state.reign.primaryId);
  if (primary !== null && primary.archive === undefined) {
    // A missing archive status is not enough, because a server that has just started archives before its
    // member reports that. So the spec is checked too.
    if (!hasProtection(state, "archive")) return "the primary archives no WAL";
    if (primary.pendingRestart?.includes("archive_mode")) return RESTART_PENDING;
  }
  return hasProtection(state, "restore-command") ? null : "no restore_command is set";
}

/**
 * Advises the user if no backup is known. This is not a warning, because another tool may take the backups,
 * and scripts wait until a new cluster has no warnings.
 */
export function adviceOnBackups(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  const { reign, jobs, members } = snapshot.state;
  const counts = archiveChecksOf(snapshot).map(({ backupCount }) => backupCount);
  if (reign === null || isDrillWithoutBackups(snapshot.state) || counts.some((count) => count !== 0))
    return [];
  // Hosts list their backups only while WAL is archived, and their lists lag some seconds behind the record
  // in the cluster state.
  const succeeded = jobs?.backup?.succeeded;
  const areAllGone =
    counts.length === members.filter(({ kind }) => kind === "data").length &&
    snapshot.nowWallMs - (succeeded?.endedAtMs ?? 0) > LISTING_LAG_MS_MAX;
  if (succeeded !== undefined && !areAllGone) return [];
  return [
    {
      text: "guacamole knows of no backup of this cluster. It does not track backups taken with other tools.",
      hint: "Standbys do not protect against deleted data. To set up backups, see 'guacamole backup --help'.",
    },
  ];
}

/** How long a new backup may take to appear in the hosts' lists. */
const LISTING_LAG_MS_MAX = 60_000;
