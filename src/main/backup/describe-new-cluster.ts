/** What an operator has to know of a cluster that came from a backup. Pure. */
import type { NewClusterDocument } from "../../api/backup/from-backup-documents.ts";
import { certificateFingerprint } from "../../api/http/credential.ts";
import { toInstant } from "../../api/http/instant.ts";
import { formatLsn } from "../../base/lsn.ts";
import type { LoneFindings, RestoreReport } from "../../cluster/backup/restore.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { countDeclared } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { MemberConfig } from "../config/config.ts";

/** @param usedCommand the operator's `restore_command`. */
export function describeNewCluster(
  { name, founding }: MemberConfig,
  state: ClusterState,
  report: RestoreReport,
  { backup, stateAtMs, history, forks, endLsn }: LoneFindings & { readonly backup: string },
  usedCommand: string | undefined,
): NewClusterDocument {
  const { removed = [], spec } = state;
  const stateAt = toInstant(stateAtMs);
  const rotated = Object.entries(spec.declared?.roles ?? {}).filter(
    ([, role]) => Date.parse(role.logins?.previous.until ?? "") > (state.epochFloor ?? 0),
  );
  const notes = [
    report.target?.kind === "latest"
      ? "WAL that the lost hosts had not archived is lost with its commits. Nothing here shows how much that was."
      : "All that was written after that is not in this cluster.",
    ...forks.map((fork) => `Not replayed: ${fork}.`),
    `Spec, tokens and CA are those of ${stateAt}. Make later changes again: a token or certificate that was revoked since is valid again.`,
    ...(countDeclared(spec.declared ?? null) === 0
      ? []
      : [
          "Declared roles and databases may be older than the data, so their drift is only reported now. 'guacamole role list' and 'guacamole database list' show differences. Declare what is right, and then set declared.drift to what it was.",
        ]),
    ...(rotated.length === 0
      ? []
      : [
          `The overlap of a password rotation still runs, and its end closes the older login, also if that was rotated again after the backup. Check with 'guacamole role overlap': ${rotated.map(([role]) => role).join(", ")}.`,
        ]),
    ...(usedCommand === undefined || usedCommand === restoreCommandOf(spec)
      ? []
      : [
          "The spec still has the former archive_command and restore_command: 'guacamole config set' changes them.",
        ]),
    ...(spec.backups?.retention === undefined
      ? []
      : [
          "The retention of the spec applies to the old backups and their WAL, too. Until you have checked the data, 'guacamole backup set --keep off --keep-full off' keeps the rest.",
        ]),
    "Subscriptions are paused, and replication slots have lost their positions. 'guacamole status' names them.",
    state.formerClusters?.at(-1)?.claim === "confirmed"
      ? "Lost hosts that come back are told to stop, if they run 0.5.0 or later."
      : `Lost hosts that come back would be a second cluster. Unless this is a drill, run 'guacamole recover confirm ${state.name}': then they are told to stop.`,
    "When the others have joined, run 'guacamole backup create'.",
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
  };
}
