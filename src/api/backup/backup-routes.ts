import { isBackupOfOtherCluster } from "../../cluster/backup/backup.ts";
import { isDrillWithoutBackups } from "../../cluster/backup/drill.ts";
import { assessBackups } from "../../cluster/backup/faults.ts";
import { dataMembers } from "../../decision/cluster-view.ts";
import { planBackup } from "../../job-launch/plan-backup.ts";
import { listBackups } from "../../job-launch/plan-restore-test.ts";
import { onHost, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, requireGranted } from "../http/problem.ts";
import { jobLaunchPortsOf, readSnapshot, requireMemberNamed } from "../http/read-snapshot.ts";
import {
  BackupRequestSchema,
  type BackupsDocument,
  BackupsSchema,
  type BegunBackupDocument,
  BegunBackupSchema,
} from "./backup-documents.ts";
import { describeRestorable } from "./describe-restorable.ts";

/**
 * How often a host's listing is requested in total if it times out. The command line and the console wait
 * only 30 seconds for the list.
 */
const LIST_CALLS_MAX = 2;

/** The routes that list backups and start a backup. */
export const backupRoutes = [
  read("GET /v1/backups", {
    scope: "viewer",
    group: "backups",
    summary: "List backups and the recovery window for PITR",
    description:
      "These are backups of PostgreSQL. `GET /v1/backup`, without the s, downloads guacamole's own state with its secrets.",
    answers: { 200: BackupsSchema },
    show: ({ ports }) => describeBackups(ports, LIST_CALLS_MAX),
  }),
  onHost("POST /v1/backups", {
    scope: "operator",
    group: "backups",
    summary: "Take a base backup",
    description:
      "Uses the backup tool of the member's host. `type` is `full` by default, and always with `pg_basebackup`. `GET /v1/backups` shows the progress.",
    body: BackupRequestSchema,
    answers: { 202: BegunBackupSchema },
    operationKind: "backup",
    plan({ ports, state, body }) {
      const namedHost = body.member === undefined ? undefined : requireMemberNamed(state, body.member);
      const { member, begin } = requireGranted(
        planBackup(jobLaunchPortsOf(ports), { ...body, member: namedHost }),
      );
      return {
        member,
        async run(operation): Promise<BegunBackupDocument> {
          const name = requireGranted(await begin(operation));
          return {
            ...(await describeBackups(ports)),
            ...(name === undefined ? {} : { name }),
            ...(operation.operationId === undefined ? {} : { operation: operation.operationId }),
          };
        },
      };
    },
    showRepeated: async ({ ports }, { id }) => ({ ...(await describeBackups(ports)), operation: id }),
  }),
];

async function describeBackups(ports: ApiPorts, callsMax = 1): Promise<BackupsDocument> {
  const snapshot = readSnapshot(ports);
  // A drill answers with an error, because an empty list would imply that the storage is empty.
  if (isDrillWithoutBackups(snapshot.state))
    throw conflict(
      "drill",
      "This cluster is a disaster recovery drill, and does not access the backups.",
      "Run the command on the live cluster.",
    );
  const answers = (await listBackups(ports, dataMembers(snapshot.state), callsMax)).map(
    ({ member: { name }, answer }) =>
      answer.ok ? { name, report: answer.value, error: null } : { name, report: null, error: answer.error },
  );
  const listedCopies = answers.flatMap(({ name, report }) =>
    (report?.backups ?? []).map((backup) => ({ backup, seenBy: name, directory: report?.directory ?? "" })),
  );
  // Members that share their storage list the same backups.
  const groups = [...Map.groupBy(listedCopies, ({ backup }) => backup.name).values()];
  const backups = groups
    .flatMap((copies) =>
      copies[0] === undefined ? [] : [{ ...copies[0], seenBy: copies.map(({ seenBy }) => seenBy) }],
    )
    .sort((one, other) => one.backup.endedAtMs - other.backup.endedAtMs);
  const assessments = assessBackups(
    snapshot.state,
    backups.map(({ backup }) => backup),
  );
  return {
    backups: backups.map(({ backup, seenBy, directory }, index) => ({
      name: backup.name,
      member: backup.member,
      type: backup.type ?? "full",
      ...(backup.prior === undefined ? {} : { prior: backup.prior }),
      startedAt: toInstant(backup.startedAtMs),
      endedAt: toInstant(backup.endedAtMs),
      bytes: backup.bytes,
      isVerified: backup.isVerified,
      failedRehearsal: assessments[index]?.failedRehearsal ?? null,
      stateKeys: [...(backup.stateKeys ?? [])],
      ...(snapshot.state.formerSystems?.includes(backup.systemIdentifier ?? "")
        ? { isOfOtherMajor: true }
        : {}),
      ...(isBackupOfOtherCluster(snapshot.state, backup) ? { isOfOtherCluster: true } : {}),
      seenBy,
      path: backup.command === undefined ? `${directory}/${backup.name}` : directory,
    })),
    running: answers.flatMap(({ name, report }) =>
      report?.running == null ? [] : [{ member: name, ...report.running }],
    ),
    problems: answers.flatMap(({ name, report, error }) => {
      const problem = error ?? report?.problem ?? null;
      const damaged = (report?.damaged ?? []).map(
        (each) => `the backup ${each.name} is damaged: ${each.why}`,
      );
      return [...(problem === null ? [] : [problem]), ...damaged].map((each) => ({
        member: name,
        problem: each,
      }));
    }),
    ...describeRestorable(
      snapshot,
      // A storage that cannot be read must not be reported as empty.
      listedCopies.length === 0 && answers.some(({ error }) => error !== null)
        ? undefined
        : backups.map(({ backup }) => backup.name),
      answers.some(({ error }) => error !== null),
    ),
  };
}
