/**
 * Chooses a member for a backup, and asks that member to start it. API requests and the backup schedule both
 * use this code.
 */
import { ok } from "../base/result.ts";
import type { BackupType } from "../cluster/backup/backup-tool.ts";
import { BACKUPS, PREPARE_WAL } from "../cluster/backup/calls.ts";
import type { Member } from "../cluster/member.ts";
import { type BackupMemberPreferences, chooseBackupMember } from "../decision/backup/choose-source.ts";
import { statusOf } from "../decision/cluster-snapshot.ts";
import { type ChoiceOrRefusal, refused } from "../decision/refused.ts";
import type { JobLaunchPorts, PlannedJob } from "./dispatcher.ts";

const REPLAY_WAIT_MS_MAX = 20_000;
const POLL_MS = 100;

export interface BackupChoice extends BackupMemberPreferences {
  readonly type?: BackupType | undefined;
}

/**
 * Chooses the member that takes the backup, and changes nothing. The returned job's `begin` answers with the
 * backup's name, if the name is known yet.
 */
export function planBackup(
  ports: JobLaunchPorts,
  request: BackupChoice,
): ChoiceOrRefusal<PlannedJob<string | undefined>> {
  const source = chooseBackupMember(ports.snapshot(), request);
  if (!source.ok) return source;
  const member = source.value;
  const refuseBackup = (why: string) =>
    refused(
      "backup-refused",
      `${member.name} cannot take a backup: ${why}.`,
      "'guacamole backup list' shows the existing backups.",
    );
  return ok({
    member,
    async begin(operation) {
      if (!(await checkpointIfNewTablespace(ports, member)))
        return refuseBackup("it has not replayed the checkpoint after a new tablespace yet");
      const faults = ports.snapshot().state.jobs?.rehearsal?.faults ?? [];
      const unsound = faults.flatMap(({ kind, backup }) => (kind === "files" ? [backup] : []));
      const answer = await ports.ask(member.id, BACKUPS, {
        isNew: true,
        type: request.type ?? "full",
        ...(unsound.length === 0 ? {} : { unsound }),
        ...operation,
      });
      return answer.ok
        ? ok(answer.value?.running?.name ?? answer.value?.begun?.name)
        : refuseBackup(answer.error);
    },
  });
}

/**
 * Prepares a backup on a standby. Such a backup starts at the last checkpoint that the standby has replayed,
 * and cannot be restored if a tablespace was created after that checkpoint. So if there is a new tablespace,
 * the primary writes a checkpoint, and this function waits until the standby has replayed it.
 *
 * @returns false if the standby has not replayed the new checkpoint in time.
 */
async function checkpointIfNewTablespace(ports: JobLaunchPorts, member: Member): Promise<boolean> {
  const postgresOf = (id: Member["id"]) => statusOf(ports.snapshot(), id)?.postgres;
  const primaryId = ports.snapshot().state.reign?.primaryId;
  if (primaryId === undefined || primaryId === member.id || postgresOf(primaryId)?.kind !== "primary")
    return true;
  const checkpoint = await ports.ask(primaryId, PREPARE_WAL, { what: "checkpoint-tablespaces" });
  if (!checkpoint.ok) ports.log.info("backup.primary-not-asked", { why: checkpoint.error });
  if (!checkpoint.ok || checkpoint.value === null) return true;
  const untilMs = ports.clock.nowMs() + REPLAY_WAIT_MS_MAX;
  for (;;) {
    const postgres = postgresOf(member.id);
    if (postgres?.kind !== "standby" || postgres.replayedLsn >= checkpoint.value.lsn) return true;
    if (ports.clock.nowMs() > untilMs) return false;
    await ports.clock.sleep(POLL_MS);
  }
}
