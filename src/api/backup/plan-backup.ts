/** Chooses the member that makes a backup, and has it begin: for a request and for the schedule alike. */
import type { BackupType } from "../../cluster/backup/backup-tool.ts";
import { BACKUPS, PREPARE } from "../../cluster/backup/calls.ts";
import type { Member } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { HostWork } from "../http/host-operation.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { namedMember, readSnapshot, refuseWhileFollowing } from "../http/read-snapshot.ts";

const REPLAYED_MS_MAX = 20_000;
const POLL_MS = 100;
const FOR_PGBACKREST = "for pgBackRest to back up";

export interface BackupChoice {
  readonly type?: BackupType;
  /** This one, and no other. */
  readonly member?: string;
  /** Another one, if one is fit. */
  readonly avoid?: string;
  readonly prefersPrimary?: boolean;
}

/** Changes nothing. Its work answers with the backup's name, if that is known yet. @throws {ApiProblem} 409 */
export function planBackup(ports: ApiPorts, request: BackupChoice): HostWork<string | undefined> {
  const snapshot = readSnapshot(ports);
  const member =
    request.member === undefined ? sourceOf(snapshot, request) : namedMember(snapshot.state, request.member);
  if (statusOf(snapshot, member.id)?.backupTool === "pgbackrest")
    refuseWhileFollowing(snapshot, FOR_PGBACKREST);
  return {
    member,
    async run(operation) {
      await checkpointTablespaces(ports, member);
      const faults = readSnapshot(ports).state.jobs?.rehearsal?.faults ?? [];
      const unsound = faults.flatMap(({ kind, backup }) => (kind === "files" ? [backup] : []));
      const begun = await ports.ask(member.id, BACKUPS, {
        isNew: true,
        type: request.type ?? "full",
        ...(unsound.length === 0 ? {} : { unsound }),
        ...operation,
      });
      if (!begun.ok) throw refused(member, begun.error);
      return begun.value?.running?.name ?? begun.value?.begun?.name;
    },
  };
}

function refused({ name }: Member, why: string): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "backup-refused",
    detail: `${name} makes no backup: ${why}.`,
    hint: "'guacamole backup list' shows those that exist.",
  });
}

/** A standby's backup begins at the last checkpoint that it has replayed. If a tablespace was created after that, it cannot be restored. */
async function checkpointTablespaces(ports: ApiPorts, member: Member): Promise<void> {
  const snapshot = readSnapshot(ports);
  const { reign } = snapshot.state;
  if (
    reign === null ||
    reign.primaryId === member.id ||
    statusOf(snapshot, reign.primaryId)?.postgres.kind !== "primary"
  )
    return;
  const written = await ports.ask(reign.primaryId, PREPARE, { what: "checkpoint-tablespaces" });
  if (!written.ok) ports.log.info("backup.primary-not-asked", { why: written.error });
  const end = written.ok ? written.value : null;
  const untilMs = ports.clock.nowMs() + REPLAYED_MS_MAX;
  while (end !== null) {
    const postgres = statusOf(readSnapshot(ports), member.id)?.postgres;
    if (postgres?.kind !== "standby" || postgres.replayedLsn >= end.lsn) return;
    if (ports.clock.nowMs() > untilMs)
      throw refused(member, "it has not replayed the checkpoint after a new tablespace yet");
    await ports.clock.sleep(POLL_MS);
  }
}

/**
 * A standby that keeps up, so that the primary has nothing to do with it. The copy of any other is as old as its replay, so it is taken only
 * while no primary runs. pgBackRest needs the primary.
 */
export function sourceOf(snapshot: ClusterSnapshot, { avoid, prefersPrimary }: BackupChoice = {}): Member {
  const { spec, members, reign } = snapshot.state;
  const heard = members.flatMap((member) => {
    const status = isUnreachable(snapshot, member.id) ? null : statusOf(snapshot, member.id);
    return status === null || member.isLeaving === true ? [] : [{ member, ...status }];
  });
  const standbys = heard.filter(
    ({ member, postgres, backupTool = "pg_basebackup" }) =>
      postgres.kind === "standby" && delayOf(spec, member.name) === null && backupTool === "pg_basebackup",
  );
  const primary = heard.filter(
    ({ member, postgres }) => member.id === reign?.primaryId && postgres.kind === "primary",
  );
  const able = primary.filter(({ backupTool }) => backupTool !== "none");
  const current = standbys
    .filter(({ postgres }) => postgres.kind === "standby" && keepsUp(postgres))
    .toReversed();
  const fit = prefersPrimary === true ? [...able, ...current] : [...current, ...able];
  const source =
    fit.find(({ member }) => member.name !== avoid) ??
    fit[0] ??
    (primary.length === 0 ? standbys.at(-1) : undefined);
  if (source !== undefined) return source.member;
  const without = heard.filter(({ backupTool }) => backupTool === "none").map(({ member }) => member.name);
  // Releases answer a cluster without backup-dir with this code.
  if (without.length > 0)
    throw new ApiProblem({
      status: 409,
      code: "backup-refused",
      detail: `No member can make a backup now: guacamole.toml names no directory for backups (postgres.backup-dir) and no other tool (backup.tool) on ${without.join(", ")}.`,
      hint: "Set one of them on each host, and restart guacamole there.",
    });
  const hasPgBackRest = heard.some(({ backupTool }) => backupTool === "pgbackrest");
  if (hasPgBackRest) refuseWhileFollowing(snapshot, FOR_PGBACKREST);
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: hasPgBackRest
      ? "pgBackRest needs the primary, and none runs."
      : "No PostgreSQL runs that could be copied.",
    hint: "'guacamole status' shows why.",
  });
}

function keepsUp({ walReceiver, isPaused, isHeldUp }: StandbyStatus): boolean {
  return (
    walReceiver?.status === "streaming" &&
    walReceiver.silentMs === undefined &&
    isPaused !== true &&
    isHeldUp !== true
  );
}
