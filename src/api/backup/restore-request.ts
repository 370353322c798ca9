/** Turns what an operator asks for into the request for one standby: with the history, the backup and the end that the cluster knows. */
import type { Static } from "@sinclair/typebox";
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { type Backup, isBackupOf, restoreSourceOf } from "../../cluster/backup/backup.ts";
import { BACKUPS, RESTORE } from "../../cluster/backup/calls.ts";
import { soundBackups } from "../../cluster/backup/faults.ts";
import { historyOf, laterThan, replacedHistoryAt } from "../../cluster/backup/histories.ts";
import type { RestoreExpectation, RestoreRequest } from "../../cluster/backup/restore.ts";
import { type Aim, chooseBackup, expectationOf } from "../../cluster/backup/restore-plan.ts";
import type { Member } from "../../cluster/member.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { parseInstant, toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { namedMember, readSnapshot, refuseWhileFollowing, requireReign } from "../http/read-snapshot.ts";
import { archiveNow } from "./archive-now.ts";
import type { RestoreRequestSchema } from "./restore-documents.ts";

type Body = Static<typeof RestoreRequestSchema>;

/** The hosts' clocks may differ by this much. */
const SKEW_MS = 5_000;

/** Changes nothing. @throws {ApiProblem} 422 for a request that is wrong, 409 for one that the cluster cannot meet. */
export async function planRestore(
  ports: ApiPorts,
  body: Body,
): Promise<{ readonly member: Member; readonly restore: RestoreRequest }> {
  const snapshot = readSnapshot(ports);
  refuseWhileFollowing(snapshot, "whose data could go back");
  const aim = aimOf(body, ports.clock.wallMs());
  const restoreCommand = restoreCommandOf(snapshot.state.spec);
  if (restoreCommand === "")
    throw new ApiProblem({
      status: 409,
      code: "archive-unknown",
      detail: "guacamole does not know how to get WAL from the archive. Nothing was changed.",
      hint: "Set the command, for instance: guacamole config set restore_command='cp /backup/wal/%f %p'",
    });
  const replaced = aim.atMs === undefined ? null : replacedHistoryAt(snapshot.state, aim.atMs);
  if (replaced?.givenUpTo !== undefined && body.timeline === undefined)
    throw new ApiProblem({
      status: 409,
      code: "history-given-up",
      detail: `At ${toInstant(replaced.untilMs)} this site gave way to the other one. Of the time before, it has its own history, whose end it gave up then. Nothing was changed.`,
      hint: `--timeline ${replaced.timeline} restores that history all the same. For what the other site wrote meanwhile, restore there.`,
    });
  const expected = expectationOf(snapshot.state, aim, (body.timeline ?? null) as TimelineId | null);
  const standbys = await standbysFor(ports, snapshot, body.member);
  const { member, source } = await sourceOf(ports, body, standbys, { aim, expected });
  const target = { kind: aim.kind, value: aim.value };
  const accepted = body.acceptShorter === true ? ({ acceptsShorter: true } as const) : {};
  const skipped = body.skipVerify === true ? ({ skipsVerify: true } as const) : {};
  return { member, restore: { target, source, restoreCommand, ...expected, ...accepted, ...skipped } };
}

/** The request, once the primary has archived its WAL. @throws {ApiProblem} 409 if the target needs WAL that is not archived. */
export async function withArchiveEnd(ports: ApiPorts, restore: RestoreRequest): Promise<RestoreRequest> {
  const { lastWal, endLsn, lack, isEndUnknown } = await archiveNow(ports);
  if (restore.target.kind !== "latest") return restore;
  const { reign } = readSnapshot(ports).state;
  if (reign === null || historyOf(reign)?.timeline !== restore.history?.timeline)
    return { ...restore, lastWal: null };
  if (lack === null || restore.acceptsShorter === true)
    return {
      ...restore,
      lastWal,
      ...(endLsn === null ? {} : { endLsn }),
      ...(isEndUnknown === true ? { isEndUnknown } : {}),
    };
  throw new ApiProblem({
    status: 409,
    code: "archive-behind",
    detail: `The latest WAL is not known to be archived: ${lack}. Nothing was changed.`,
    hint: "'guacamole status' shows the primary and the archive. Run the command again when both work, or add --accept-shorter: the restore then says what is missing.",
  });
}

export function aimOf({ to, toLsn, toName, latest, from, command }: Body, nowMs: number): Aim {
  const invalid = (detail: string) => new ApiProblem({ status: 422, code: "invalid-request", detail });
  if ([to, toLsn, toName, latest].filter((each) => each !== undefined).length !== 1)
    throw invalid("A restore has one target: to, toLsn, toName or latest.");
  if (from !== undefined && command !== undefined)
    throw invalid("A restore has one source: from or command.");
  if (toName !== undefined) return { kind: "name", value: toName };
  if (toLsn !== undefined) {
    const lsn = parseLsn(toLsn);
    if (!lsn.ok) throw invalid(`toLsn: ${lsn.error}.`);
    return { kind: "lsn", value: toLsn, lsn: lsn.value };
  }
  if (to === undefined) return { kind: "latest", value: "" };
  const isUtc = /:\d{2}(\.\d+)?$/.test(to.trim()) && !/[+-]\d{2}:\d{2}$/.test(to.trim());
  const at = parseInstant(isUtc ? `${to.trim()}Z` : to.replace(/ (?=[+-]\d[\d:]*$)/, ""));
  if (!at.ok) throw invalid(`The target ${at.error}. Without a zone it is UTC.`);
  if (at.value < 0) throw invalid("The target is before 1970.");
  if (at.value > nowMs + SKEW_MS)
    throw invalid(
      `The target ${toInstant(at.value)} is in the future: it is ${toInstant(nowMs)} now. Without a zone it is UTC.`,
    );
  return { kind: "time", value: to.trim(), atMs: at.value };
}

/** The best first: one that keeps nothing of an earlier restore, and whose release compares the result with the request. */
async function standbysFor(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  name: string | undefined,
): Promise<readonly [Member, ...Member[]]> {
  const { state } = snapshot;
  if (name !== undefined) return [requireNoPrimary(snapshot, namedMember(state, name))];
  const reign = requireReign(snapshot, "whose data could go back");
  const standbys = state.members.filter(
    (member) =>
      member.id !== reign.primaryId &&
      member.isLeaving !== true &&
      whyNeverPrimary(state.spec, member) === null &&
      statusOf(snapshot, member.id)?.postgres.kind === "standby",
  );
  const ranked = await Promise.all(
    standbys.toReversed().map(async (member) => {
      const answer = await ports.ask(member.id, RESTORE, { kind: "describe-restore" });
      const isFree = answer.ok && (answer.value?.keptIn ?? null) === null;
      const isCurrent = (statusOf(snapshot, member.id)?.featureLevel ?? 0) >= 6;
      return { member, rank: 2 * Number(isFree) + Number(isCurrent) };
    }),
  );
  const [best, ...others] = ranked.sort((one, other) => other.rank - one.rank).map(({ member }) => member);
  if (best !== undefined) return [best, ...others];
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "No standby runs that could be restored first. Nothing was changed.",
    hint: "If the members' data is lost, name one that was a standby with --member. A cluster of one member needs a second one: 'guacamole member add'.",
  });
}

/** @throws {ApiProblem} 409 */
export function requireNoPrimary({ state }: ClusterSnapshot, member: Member): Member {
  if (state.reign?.primaryId !== member.id) return member;
  throw new ApiProblem({
    status: 409,
    code: "member-is-primary",
    detail: `${member.name} is the primary: its data stays until another member has what is restored. Nothing was changed.`,
    hint: "Name a standby, or leave the member out.",
  });
}

/** Hosts may each have storage of their own, so the backup also decides the member. */
async function sourceOf(
  ports: ApiPorts,
  { from, command, skipVerify }: Body,
  standbys: readonly [Member, ...Member[]],
  { aim, expected }: { readonly aim: Aim; readonly expected: RestoreExpectation },
): Promise<{ readonly member: Member; readonly source: RestoreRequest["source"] }> {
  if (from !== undefined) return { member: standbys[0], source: { kind: "directory", value: from } };
  if (command !== undefined) return { member: standbys[0], source: { kind: "command", value: command } };
  const snapshot = readSnapshot(ports);
  const told = await Promise.all(
    standbys.map(async (member) => {
      const answer = await ports.ask(member.id, BACKUPS, { isNew: false });
      return { member, report: answer.ok ? answer.value : null, error: answer.ok ? null : answer.error };
    }),
  );
  const all = told
    .flatMap(({ report }) => report?.backups ?? [])
    .filter((each) => isBackupOf(snapshot.state, each))
    .sort((one, other) => one.endedAtMs - other.endedAtMs);
  const fromWal = statusOf(snapshot, standbys[0].id)?.archive?.fromWal ?? null;
  const among = (backups: readonly Backup[]) =>
    chooseBackup(laterThan(expected.givenUpTimeline, backups), aim, expected.history, fromWal);
  const sound =
    soundBackups(snapshot.state, all)
      .map(among)
      .find((each) => each !== null) ?? null;
  const name = (sound ?? among(all))?.name;
  if (sound === null && name !== undefined && skipVerify !== true)
    throw new ApiProblem({
      status: 409,
      code: "backup-unknown",
      detail: `Each backup that fits the target has damaged pages, or a failed rehearsal affects it; the newest is ${name}. Nothing was changed.`,
      hint: "'guacamole status' and 'guacamole backup list' say more. --skip-verify takes it all the same: check the data afterwards.",
    });
  const seen = told.find(({ report }) => report?.backups.some((each) => each.name === name));
  const backup = seen?.report?.backups.find((each) => each.name === name);
  if (seen?.report != null && backup !== undefined)
    return { member: seen.member, source: restoreSourceOf(seen.report, backup) };
  const [oldest] = all;
  const known =
    oldest === undefined
      ? `No backup of this cluster is seen by ${standbys.map((each) => each.name).join(" or ")}`
      : laterThan(expected.givenUpTimeline, all).length === 0
        ? "No backup was made since this site took over again, and an earlier one could replay what it gave up when it gave way"
        : `No backup of timeline ${expected.history?.timeline}'s history ended before the target; the oldest of all ended at ${toInstant(oldest.endedAtMs)}`;
  const isFormer = ({ systemIdentifier = "" }: Backup) =>
    snapshot.state.formerSystems?.includes(systemIdentifier);
  const others = told.some(({ report }) => report?.backups.some(isFormer))
    ? ". Those of another major can be restored only into a new cluster"
    : "";
  const errors = told.flatMap(({ member, error }) => (error === null ? [] : [` (${member.name}: ${error})`]));
  throw new ApiProblem({
    status: 409,
    code: "backup-unknown",
    detail: `${known}${errors.join("")}${others}. Nothing was changed.`,
    hint: "'guacamole backup list' shows guacamole's backups. --from names any other directory, and --command has a backup tool bring one.",
  });
}
