import { Elysia } from "elysia";
import type { BackupReport } from "../../cluster/backup/backup.ts";
import { BACKUPS, PREPARE } from "../../cluster/backup/calls.ts";
import type { Member } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { type ClusterSnapshot, isUnreachable, readSnapshot, statusOf } from "../http/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { describeRoute } from "../http/route-context.ts";
import { namedMember } from "../status/cluster-routes.ts";
import {
  BackupRequestSchema,
  type BackupsDocument,
  BackupsSchema,
  BegunBackupSchema,
} from "./backup-documents.ts";
import { describeRestorable } from "./describe-restorable.ts";
import { HostOperation } from "./host-operations.ts";

const REPLAYED_MS_MAX = 20_000;
const POLL_MS = 100;

/** Full backups, made on a standby where there is one. */
export function backupRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get("/v1/backups", () => describeBackups(ports), {
      response: { 200: BackupsSchema },
      detail: describeRoute(
        "viewer",
        "backups",
        "List backups, and from when to when everything can be restored",
      ),
    })
    .post(
      "/v1/backups",
      async ({ body, request, set }) => {
        const snapshot = readSnapshot(ports);
        const operation = new HostOperation(ports, request, "backup");
        const earlier = await operation.earlier();
        let name: string | undefined;
        if (earlier === null) {
          const member =
            body.member === undefined ? sourceOf(snapshot) : namedMember(snapshot.state, body.member);
          name = await operation.run(member, "", () => beginBackup(ports, member, operation.id));
        }
        const { operationId } = operation.id;
        set.status = 202;
        return {
          ...(await describeBackups(ports)),
          ...(name === undefined ? {} : { name }),
          ...(operationId === undefined ? {} : { operation: operationId }),
        };
      },
      {
        body: BackupRequestSchema,
        response: { 202: BegunBackupSchema },
        detail: describeRoute(
          "operator",
          "backups",
          "Make a full backup",
          "With `pg_basebackup`, into the directory `postgres.backup-dir` of the member's host, and checked by `pg_verifybackup`. `GET /v1/backups` shows the progress.",
        ),
      },
    );
}

/** @returns its name. */
async function beginBackup(
  ports: ApiPorts,
  member: Member,
  operation: HostOperation["id"],
): Promise<string | undefined> {
  await checkpointTablespaces(ports, member);
  const begun = await ports.ask(member.id, BACKUPS, { isNew: true, ...operation });
  if (begun.ok) return begun.value?.running?.name ?? begun.value?.begun?.name;
  throw refused(member, begun.error);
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

interface Told {
  readonly name: string;
  readonly report: BackupReport | null;
  readonly error: string | null;
}

async function describeBackups(ports: ApiPorts): Promise<BackupsDocument> {
  const snapshot = readSnapshot(ports);
  const members = snapshot.state.members.filter(({ kind }) => kind === "data");
  const told: readonly Told[] = await Promise.all(
    members.map(async ({ id, name }) => {
      const answer = await ports.ask(id, BACKUPS, { isNew: false });
      return { name, report: answer.ok ? answer.value : null, error: answer.ok ? null : answer.error };
    }),
  );
  const all = told.flatMap(({ name, report }) =>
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
      startedAt: toInstant(backup.startedAtMs),
      endedAt: toInstant(backup.endedAtMs),
      bytes: backup.bytes,
      isVerified: backup.isVerified,
      seenBy,
      path: `${directory}/${backup.name}`,
    })),
    running: told.flatMap(({ name, report }) =>
      report?.running == null ? [] : [{ member: name, ...report.running }],
    ),
    problems: told.flatMap(({ name, report, error }) => {
      const problem = error ?? report?.problem ?? null;
      return problem === null ? [] : [{ member: name, problem }];
    }),
    ...describeRestorable(
      snapshot,
      backups.map(({ backup }) => backup.name),
    ),
  };
}
