/**
 * Describes what an operator has to know about a cluster that was recovered from a backup. The code is pure.
 */

import { listRecoveredTokens } from "../api/backup/describe-recovered.ts";
import type { NewClusterDocument } from "../api/backup/from-backup-documents.ts";
import { certificateFingerprint } from "../api/http/credential.ts";
import { toInstant } from "../api/http/instant.ts";
import { formatLsn } from "../base/lsn.ts";
import { PREVIOUS_RELEASE } from "../base/previous-release.ts";
import { type BackupTool, describeStanzaLocation } from "../cluster/backup/backup-tool.ts";
import type { RestoreReport, StandaloneRecoveryResult } from "../cluster/backup/restore.ts";
import { isUnconfirmed } from "../cluster/monitoring/apply-unconfirmed.ts";
import { restoreCommandOf } from "../cluster/parameters/parameters.ts";
import { countDeclared } from "../cluster/roles/declared.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { MemberConfig } from "../config/config.ts";

/**
 * Returns the warning for a real recovery (not a drill) during which a new WAL file appeared in the archive.
 * The warning only says "may", because if the archive cannot be listed, a `restore_command` that failed
 * temporarily has the same symptom.
 */
export function describeOldClusterArchiving(newWal: string): string {
  return `The old cluster may still run: the archive has ${newWal}, which was not seen there when the recovery began. Two clusters that write to one archive corrupt each other's backups.`;
}

/**
 * Creates the document that `guacamole recover from-backup` shows as its result.
 * @param usedCommand the `restore_command` that the recovery used.
 */
export function describeNewCluster(
  { name, founding }: MemberConfig,
  state: ClusterState,
  report: RestoreReport,
  {
    backup,
    stateAtMs,
    history,
    forks,
    endLsn,
    newWal,
    isUnlisted,
  }: StandaloneRecoveryResult & { readonly backup: string },
  usedCommand: string,
): NewClusterDocument {
  const { removed = [], spec, isDrill } = state;
  // A copy that is recovered from its own backups is a real recovery, which has a former cluster.
  const isNewCopy = isDrill === true && state.formerClusters === undefined;
  const stateAt = toInstant(stateAtMs);
  const rotatingRoles = Object.entries(spec.declared?.roles ?? {}).filter(
    ([, role]) => Date.parse(role.logins?.previous.until ?? "") > (state.epochFloor ?? 0),
  );
  const recoveredAtMs = state.unconfirmed?.find(({ subject }) => subject === "recovered-tokens")?.atMs;
  const tokens = recoveredAtMs === undefined ? "" : listRecoveredTokens(state, recoveredAtMs);
  const notes = [
    report.target?.kind === "latest"
      ? "WAL that the lost hosts had not archived is lost with its commits. Nothing here shows how much that was."
      : "Nothing that was written after the recovery target is in this cluster.",
    ...(isUnlisted === true
      ? [
          "The archive could not be listed, so its end is not certain: a gap of more than 31 files with little WAL behind it looks like the end. Compare the time of the last commit with what you expect, or set wal-dir under [backup] of guacamole.toml.",
        ]
      : []),
    ...forks.map((divergedTimeline) => `Not replayed: ${divergedTimeline}.`),
    isNewCopy
      ? `The spec is as of ${stateAt}. The copy has its own name, CA and internal passwords, and no API token or identity provider. 'guacamole token create NAME --scope admin' makes a token.`
      : `The spec, API tokens and CA are as of ${stateAt}. Repeat any later changes: a token or certificate that was revoked since is valid again.`,
    ...(tokens === ""
      ? []
      : [
          `These API tokens were restored: ${tokens}. 'guacamole token revoke NAME' revokes one, and 'guacamole confirm recovered-tokens' keeps the rest.`,
        ]),
    ...(countDeclared(spec.declared ?? null) === 0
      ? []
      : [
          "The spec's roles and databases may be older than the data, so differences are now only reported, not corrected. 'guacamole role list' and 'guacamole database list' show them. Correct the spec, and then set declared.drift back to its previous value.",
        ]),
    ...(rotatingRoles.length === 0
      ? []
      : [
          `A password rotation was in progress at the backup. When its overlap ends, the older login is locked, even if it was rotated again after the backup. Check with 'guacamole role overlap ROLE': ${rotatingRoles.map(([role]) => role).join(", ")}.`,
        ]),
    ...(isNewCopy ? notesOfCopy(state, newWal) : notesOfRealRecovery(state, usedCommand, newWal)),
  ];
  return {
    cluster: state.name,
    member: name,
    backup,
    stateAt,
    caFingerprint: certificateFingerprint(state.authority.certificatePem),
    timeline: history.timeline,
    reached: report.reached ?? "",
    endLsn: formatLsn(endLsn),
    missing: report.missing ?? null,
    notes,
    formerMembers: removed.filter(({ atMs }) => atMs === removed.at(-1)?.atMs).map((each) => each.name),
    joinsByItself: founding !== null,
    ...(isDrill === true ? { isDrill } : {}),
  };
}

function notesOfCopy({ ownStorage }: ClusterState, newWal: string | undefined): readonly string[] {
  return [
    ...(newWal === undefined
      ? []
      : [
          `The archive has ${newWal} by now, which is normal while the original cluster is running. The drill does not have that WAL.`,
        ]),
    "The copy cannot replace the original. It runs no hooks and no subscriptions, and sends no notifications.",
    describeOwnStorage(ownStorage),
    "These can still open the original, or act on it:",
    "- The recovery key, which decrypts the original's CA in its backups. Remove the key file from this host.",
    "- This host's credentials for the original's backup storage, and other secrets in files from the original's hosts, such as guacamole.toml.",
    "- The passwords in the data and in the spec: those of roles, subscriptions, user mappings, LDAP rules and settings. Change the roles' passwords in the copy.",
    "- Foreign tables, and jobs such as those of pg_cron, which reach the same servers as before. DROP SUBSCRIPTION drops the original's slot at the publisher.",
  ];
}

function describeOwnStorage(storage: BackupTool | undefined): string {
  if (storage === undefined) return "It archives nothing, and makes and removes no backups.";
  const place =
    storage.kind === "pgbackrest"
      ? `WAL and backups go into ${describeStanzaLocation(storage.stanza)}`
      : `backups go into ${storage.directory}, and its WAL into ${storage.walDirectory}`;
  return `Its ${place}, whatever guacamole.toml says. It has no backup, schedule, retention or recovery key yet: see 'guacamole backup --help'.`;
}

function notesOfRealRecovery(
  state: ClusterState,
  usedCommand: string,
  newWal: string | undefined,
): readonly string[] {
  return [
    ...(newWal === undefined ? [] : [`${describeOldClusterArchiving(newWal)} Stop one of them now.`]),
    ...(usedCommand === restoreCommandOf(state.spec)
      ? []
      : [
          "The spec still has the former archive_command and restore_command: 'guacamole backup set --archive-dir' or 'guacamole config set' changes them.",
        ]),
    ...(isUnconfirmed(state, "recovered-retention")
      ? [
          "The retention is paused, so no backup and no WAL is removed. When you have checked the data, 'guacamole confirm recovered-retention' resumes it.",
        ]
      : []),
    "Subscriptions are paused, and replication slots have lost their positions. 'guacamole status' names them.",
    state.formerClusters?.at(-1)?.claim === "confirmed"
      ? `Lost hosts that come back are told to stop. Keep those off that run a release before ${PREVIOUS_RELEASE}.`
      : `Lost hosts that come back would be a second cluster. If this cluster replaces the old one, run 'guacamole recover confirm ${state.name}': then they are told to stop.`,
    "When the others have joined, run 'guacamole backup create'.",
  ];
}
