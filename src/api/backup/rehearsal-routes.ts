/** Test restores. The cluster chooses the backup and the host, and makes the restore point; that host's supervisor does the rest. */

import { type Static, t } from "elysia";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { type Backup, isBackupOf, isLastMade, restoreSourceOf } from "../../cluster/backup/backup.ts";
import { BACKUPS, REHEARSAL } from "../../cluster/backup/calls.ts";
import { laterThan } from "../../cluster/backup/histories.ts";
import type { RehearsalQuestion, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { chooseBackup, expectationOf } from "../../cluster/backup/restore-plan.ts";
import type { Member } from "../../cluster/member.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { onHost } from "../http/endpoint.ts";
import type { HostWork } from "../http/host-operation.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { namedMember, readSnapshot, requireReign } from "../http/read-snapshot.ts";
import { closed, ONE_LINE } from "../http/schema.ts";
import { requireAdmitted } from "../http/submit.ts";
import { archiveNow } from "./archive-now.ts";
import { requireNotExpiring } from "./expiry-routes.ts";

const name = (description: string) =>
  t.Optional(t.String({ pattern: ONE_LINE, maxLength: 200, description }));

const RehearsalRequestSchema = t.Object(
  {
    member: name("On whose host the copy is made. Default: a standby's"),
    backup: name("As `GET /v1/backups` names it. Default: the newest"),
  },
  { ...closed, title: "RehearsalRequest" },
);

const BegunRehearsalSchema = t.Object(
  {
    operation: t.String({ description: "`GET /v1/operations/{id}` has the progress and the result" }),
    member: t.String(),
  },
  { title: "BegunRehearsal" },
);

export type BegunRehearsal = Static<typeof BegunRehearsalSchema>;

/** From this feature level on every member knows rehearsals. */
const LEVEL = 6;
/** A busy primary has other files to archive first. */
const ARCHIVED_MS_MAX = 45_000;
const LATEST = { kind: "latest", value: "" } as const;

export const rehearsalRoutes = [
  onHost("POST /v1/rehearsals", {
    scope: "operator",
    group: "backups",
    summary: "Restore a backup for a test",
    description:
      "The primary makes a restore point and archives it. A standby's host recovers a copy of the backup to that point, checks it, and removes it. The cluster's data does not change.",
    body: RehearsalRequestSchema,
    answers: { 202: BegunRehearsalSchema },
    operationKind: "rehearsal",
    plan({ ports, snapshot, state, body }) {
      // One runs at a time, on whichever member.
      requireAdmitted(state, { kind: "rehearsal", memberId: snapshot.selfId, phase: "starting" });
      return planRehearsal(ports, body);
    },
    showAgain: ({ state }, { id, memberId }) => ({ operation: id, member: memberName(state, memberId) }),
  }),
];

/** Changes nothing. A second `run` for the same operation begins nothing. @throws {ApiProblem} with the reason why none can begin. */
export async function planRehearsal(
  ports: ApiPorts,
  request: { readonly member?: string; readonly backup?: string },
): Promise<HostWork<BegunRehearsal>> {
  const snapshot = readSnapshot(ports);
  const { state } = snapshot;
  if (state.featureLevel < LEVEL)
    throw new ApiProblem({
      status: 409,
      code: "feature-level-low",
      detail: "Some members run a release that knows no rehearsals.",
      hint: "'guacamole upgrade' shows which.",
    });
  const { primaryId } = requireReign(snapshot, "that could make a restore point");
  const restoreCommand = restoreCommandOf(state.spec);
  if (restoreCommand === "")
    throw new ApiProblem({
      status: 409,
      code: "archive-unknown",
      detail: "guacamole does not know how to get WAL from the archive.",
      hint: "Set the command, for instance: guacamole config set restore_command='cp /backup/wal/%f %p'",
    });
  if (statusOf(snapshot, primaryId)?.postgres.kind !== "primary")
    throw refused("No primary runs that could make a restore point.", "'guacamole status' shows why.");
  const hosts = request.member === undefined ? hostsOf(snapshot) : [namedMember(state, request.member)];
  const { member, backup, source } = await backupFor(ports, hosts, request.backup);
  const ask = async (question: RehearsalQuestion) => {
    const answer = await ports.ask(member.id, REHEARSAL, question);
    if (answer.ok) return answer.value;
    throw refused(`${member.name} does not rehearse: ${answer.error}.`, "--member names another host.");
  };
  return {
    member,
    detail: backup.name,
    async run({ operationId }) {
      if (operationId === undefined)
        throw refused(
          "The cluster has no Raft leader to record the result.",
          "'guacamole status' shows why.",
        );
      if ((await ask({ kind: "describe-rehearsal" }))?.operationId !== operationId) {
        requireNotExpiring(ports, source);
        const rehearsal = {
          ...(await makeRestorePoint(ports)),
          operationId,
          backup: {
            name: backup.name,
            bytes: backup.bytes,
            startWal: backup.startWal,
            endedAtMs: backup.endedAtMs,
          },
          source,
          restoreCommand,
          checks: state.spec.backups?.rehearsal?.checks ?? [],
        };
        await ask({ kind: "begin-rehearsal", rehearsal });
      }
      return { operation: operationId, member: member.name };
    },
  };
}

function refused(detail: string, hint: string): ApiProblem {
  return new ApiProblem({ status: 409, code: "rehearsal-refused", detail, hint });
}

/** The best first. A member only lends its host: nothing of its data is read. The primary is spared unless it is alone. */
function hostsOf(snapshot: ClusterSnapshot): readonly Member[] {
  const { members, spec } = snapshot.state;
  const all = members.filter(({ kind, isLeaving }) => kind === "data" && isLeaving !== true);
  if (all.length === 1) return all;
  const isDelayed = (member: Member) => Number(delayOf(spec, member.name) !== null);
  const standbys = all
    .filter(({ id }) => !isUnreachable(snapshot, id) && statusOf(snapshot, id)?.postgres.kind === "standby")
    .toReversed()
    .sort((one, other) => isDelayed(one) - isDelayed(other));
  if (standbys.length > 0) return standbys;
  throw refused("No standby runs whose host could rehearse.", "--member names any host, also the primary's.");
}

/** Hosts may each have storage of their own, so the backup also decides the member. */
async function backupFor(ports: ApiPorts, hosts: readonly Member[], wanted: string | undefined) {
  const { state } = readSnapshot(ports);
  const answers = await Promise.all(
    hosts.map(async (member) => ({ member, answer: await ports.ask(member.id, BACKUPS, { isNew: false }) })),
  );
  const damaged = answers
    .flatMap(({ answer }) => (answer.ok ? (answer.value?.damaged ?? []) : []))
    .find(({ name }) => (wanted === undefined ? isLastMade(state, name) : name === wanted));
  if (damaged !== undefined)
    throw refused(
      `The backup ${damaged.name} is damaged: ${damaged.why}.`,
      "Check its storage, and make a new one with 'guacamole backup create'. --backup names another.",
    );
  const seen = answers.flatMap(({ member, answer }) => {
    const report = answer.ok ? answer.value : null;
    return report === null
      ? []
      : report.backups.map((backup) => ({ member, backup, source: restoreSourceOf(report, backup) }));
  });
  const fitting: readonly Backup[] = seen
    .map(({ backup }) => backup)
    .filter((backup) => isBackupOf(state, backup) && backup.name === (wanted ?? backup.name))
    .sort((one, other) => one.endedAtMs - other.endedAtMs);
  const { history, givenUpTimeline } = expectationOf(state, LATEST, null);
  const chosen = chooseBackup(laterThan(givenUpTimeline, fitting), LATEST, history, null);
  const found = seen.find(({ backup }) => backup.name === chosen?.name);
  if (found !== undefined) return found;
  const errors = answers.flatMap(({ member, answer }) => {
    const problem = answer.ok ? (answer.value?.problem ?? null) : answer.error;
    return problem === null ? [] : [` (${member.name}: ${problem})`];
  });
  const what = wanted === undefined ? "backup" : `backup '${wanted}'`;
  throw new ApiProblem({
    status: 409,
    code: "backup-unknown",
    detail:
      fitting.length > 0
        ? `No ${what} leads to the cluster's present data: a restore, or a loss, has replaced that history.`
        : `No ${what} of this cluster is seen by ${hosts.map((each) => each.name).join(" or ")}${errors.join("")}.`,
    hint: "'guacamole backup list' shows the backups, and 'guacamole backup create' makes one.",
  });
}

/** @throws {ApiProblem} 409 unless the archive has it. */
async function makeRestorePoint(
  ports: ApiPorts,
): Promise<Pick<RehearsalRequest, "point" | "history" | "takenTimeline" | "systemIdentifier">> {
  const point = `guacamole-rehearsal-${ports.newId()}`;
  const { closed: end, lack } = await archiveNow(ports, { point, waitMs: ARCHIVED_MS_MAX });
  if (lack !== null)
    throw new ApiProblem({
      status: 409,
      code: "archive-behind",
      detail: `No restore point is known to be archived: ${lack}.`,
      hint: "'guacamole status' shows the primary and the archive.",
    });
  if (end === undefined)
    throw refused(
      "The primary does not archive its WAL, so no backup leads to the present.",
      "Set archive_mode and archive_command, and make a new backup.",
    );
  const expected = expectationOf(readSnapshot(ports).state, LATEST, null);
  const timeline = timelineOfWal(end.wal);
  if (expected.history?.timeline !== timeline)
    throw refused("The primary has changed while the restore point was made.", "Run the command again.");
  return { ...expected, point: { name: point, timeline, lsn: end.lsn } };
}
