import type { BackupType } from "../../cluster/backup/backup-tool.ts";
import { BACKUPS, PREPARE } from "../../cluster/backup/calls.ts";
import type { Member } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  namedMember,
  readSnapshot,
  statusOf,
} from "../http/cluster-snapshot.ts";
import { onHost, read } from "../http/endpoint.ts";
import type { OperationId } from "../http/host-operation.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import {
  BackupRequestSchema,
  type BackupsDocument,
  BackupsSchema,
  type BegunBackupDocument,
  BegunBackupSchema,
} from "./backup-documents.ts";
import { describeRestorable } from "./describe-restorable.ts";

const REPLAYED_MS_MAX = 20_000;
const POLL_MS = 100;

/** Full backups, made on a standby where there is one. */
export const backupRoutes = [
  read("GET /v1/backups", {
    scope: "viewer",
    group: "backups",
    summary: "List backups, and from when to when everything can be restored",
    answers: { 200: BackupsSchema },
    show: ({ ports }) => describeBackups(ports),
  }),
  onHost("POST /v1/backups", {
    scope: "operator",
    group: "backups",
    summary: "Make a backup",
    description:
      "With the tool of the member's host. `type` is `full` by default, and always with `pg_basebackup`. `GET /v1/backups` shows the progress.",
    body: BackupRequestSchema,
    answers: { 202: BegunBackupSchema },
    operationKind: "backup",
    plan({ ports, snapshot, state, body }) {
      const member = body.member === undefined ? sourceOf(snapshot) : namedMember(state, body.member);
      return {
        member,
        run: (operation) => beginBackup(ports, member, { ...operation, type: body.type ?? "full" }),
      };
    },
    showAgain: async ({ ports }, { id }) => ({ ...(await describeBackups(ports)), operation: id }),
  }),
];

async function beginBackup(
  ports: ApiPorts,
  member: Member,
  operation: OperationId & { readonly type: BackupType },
): Promise<BegunBackupDocument> {
  await checkpointTablespaces(ports, member);
  const begun = await ports.ask(member.id, BACKUPS, { isNew: true, ...operation });
  if (!begun.ok) throw refused(member, begun.error);
  const name = begun.value?.running?.name ?? begun.value?.begun?.name;
  return {
    ...(await describeBackups(ports)),
    ...(name === undefined ? {} : { name }),
    ...(operation.operationId === undefined ? {} : { operation: operation.operationId }),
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

/** A standby that keeps up, so that the primary has nothing to do with it. The copy of any other is as old as its replay. */
export function sourceOf(snapshot: ClusterSnapshot): Member {
  const { spec, members, reign } = snapshot.state;
  const heard = members.flatMap((member) => {
    const postgres = isUnreachable(snapshot, member.id) ? undefined : statusOf(snapshot, member.id)?.postgres;
    return postgres === undefined ? [] : [{ member, postgres }];
  });
  const standbys = heard.flatMap(({ member, postgres }) =>
    postgres.kind === "standby" && delayOf(spec, member.name) === null ? [{ member, postgres }] : [],
  );
  const source = (
    standbys.findLast(({ postgres }) => keepsUp(postgres)) ??
    heard.find(({ member, postgres }) => member.id === reign?.primaryId && postgres.kind === "primary") ??
    standbys.at(-1)
  )?.member;
  if (source !== undefined) return source;
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "No PostgreSQL runs that could be copied.",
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

async function describeBackups(ports: ApiPorts): Promise<BackupsDocument> {
  const snapshot = readSnapshot(ports);
  const members = snapshot.state.members.filter(({ kind }) => kind === "data");
  const answers = await Promise.all(
    members.map(async ({ id, name }) => {
      const answer = await ports.ask(id, BACKUPS, { isNew: false });
      return { name, report: answer.ok ? answer.value : null, error: answer.ok ? null : answer.error };
    }),
  );
  const all = answers.flatMap(({ name, report }) =>
    (report?.backups ?? []).map((backup) => ({ backup, seenBy: name, directory: report?.directory ?? "" })),
  );
  // Members that share their storage see the same ones.
  const groups = [...Map.groupBy(all, ({ backup }) => backup.name).values()];
  const backups = groups
    .flatMap((same) =>
      same[0] === undefined ? [] : [{ ...same[0], seenBy: same.map(({ seenBy }) => seenBy) }],
    )
    .sort((one, other) => one.backup.endedAtMs - other.backup.endedAtMs);
  return {
    backups: backups.map(({ backup, seenBy, directory }) => ({
      name: backup.name,
      member: backup.member,
      type: backup.type ?? "full",
      ...(backup.prior === undefined ? {} : { prior: backup.prior }),
      startedAt: toInstant(backup.startedAtMs),
      endedAt: toInstant(backup.endedAtMs),
      bytes: backup.bytes,
      isVerified: backup.isVerified,
      seenBy,
      path: backup.command === undefined ? `${directory}/${backup.name}` : directory,
    })),
    running: answers.flatMap(({ name, report }) =>
      report?.running == null ? [] : [{ member: name, ...report.running }],
    ),
    problems: answers.flatMap(({ name, report, error }) => {
      const problem = error ?? report?.problem ?? null;
      return problem === null ? [] : [{ member: name, problem }];
    }),
    ...describeRestorable(
      snapshot,
      backups.map(({ backup }) => backup.name),
    ),
  };
}
