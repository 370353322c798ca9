/** Chooses the member that takes a backup. */

import { ok } from "../../base/result.ts";
import { isDrillWithoutBackups } from "../../cluster/backup/drill.ts";
import type { Member } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";
import { type ChoiceOrRefusal, refused, refusedWithoutPrimary } from "../refused.ts";

export interface BackupMemberPreferences {
  /** If set, this member takes the backup, and no other is considered. */
  readonly member?: Member | undefined;
  /** The name of a member that is chosen only if no other is suitable. */
  readonly avoid?: string | undefined;
  /**
   * Prefers the primary to the standbys. A standby's backup may start at a checkpoint that is some minutes
   * old.
   */
  readonly prefersPrimary?: boolean;
}

/**
 * Chooses the member that takes a backup. A standby that keeps up with the primary is preferred, so that the
 * backup puts no load on the primary. The backup of any other standby is as old as its replay, so such a
 * standby is chosen only while no primary runs. pgBackRest needs the primary.
 */
export function chooseBackupMember(
  snapshot: ClusterSnapshot,
  request: BackupMemberPreferences,
): ChoiceOrRefusal<Member> {
  const { spec, members, reign, following } = snapshot.state;
  if (isDrillWithoutBackups(snapshot.state))
    return refused(
      "backup-refused",
      "This cluster is a disaster recovery drill, and takes no backups.",
      "For a copy that has backups, run 'guacamole recover from-backup' with --drill and --own-backups.",
    );
  const { avoid, prefersPrimary } = request;
  const reachable = members.flatMap((member) => {
    const status = isUnreachable(snapshot, member.id) ? null : statusOf(snapshot, member.id);
    return status === null || member.isLeaving === true ? [] : [{ member, ...status }];
  });
  const standbys = reachable.filter(
    ({ member, postgres, backupTool = "pg_basebackup" }) =>
      postgres.kind === "standby" && delayOf(spec, member.name) === null && backupTool === "pg_basebackup",
  );
  const primary = reachable.filter(
    ({ member, postgres }) => member.id === reign?.primaryId && postgres.kind === "primary",
  );
  const primaryWithTool = primary.filter(({ backupTool }) => backupTool !== "none");
  const upToDateStandbys = standbys
    .filter(({ postgres }) => postgres.kind === "standby" && keepsUpWithPrimary(postgres))
    .toReversed();
  const candidates =
    prefersPrimary === true
      ? [...primaryWithTool, ...upToDateStandbys]
      : [...upToDateStandbys, ...primaryWithTool];
  const best = candidates.find(({ member }) => member.name !== avoid) ?? candidates[0];
  const source = request.member ?? (best ?? (primary.length === 0 ? standbys.at(-1) : undefined))?.member;
  const noPrimaryRefusal =
    following == null ? null : refusedWithoutPrimary(snapshot, "for pgBackRest to back up");
  if (source !== undefined)
    return (
      (statusOf(snapshot, source.id)?.backupTool === "pgbackrest" ? noPrimaryRefusal : null) ?? ok(source)
    );
  const namesWithoutTool = reachable
    .filter(({ backupTool }) => backupTool === "none")
    .map(({ member }) => member.name);
  // The code must stay `backup-refused`, because released versions return it for a cluster without
  // `backup-dir`.
  if (namesWithoutTool.length > 0)
    return refused(
      "backup-refused",
      `No member can make a backup now: guacamole.toml names no directory for backups (postgres.backup-dir) and no other tool (backup.tool) on ${namesWithoutTool.join(", ")}.`,
      "Set one of them on each host, and restart guacamole there.",
    );
  const unsuitable = (detail: string) =>
    refused("member-unsuitable", detail, "'guacamole status' shows why.");
  return reachable.some(({ backupTool }) => backupTool === "pgbackrest")
    ? (noPrimaryRefusal ?? unsuitable("pgBackRest needs the primary, and no primary is running."))
    : unsuitable("No PostgreSQL server is running that could be backed up.");
}

function keepsUpWithPrimary({ walReceiver, isPaused, isHeldUp }: StandbyStatus): boolean {
  return (
    walReceiver?.status === "streaming" &&
    walReceiver.silentMs === undefined &&
    isPaused !== true &&
    isHeldUp !== true
  );
}
