/**
 * Turns an operator's restore request into the request for one standby. It adds what the cluster knows: the
 * timeline history, the backup to use, and the end of the archive.
 */

import type { Static } from "@sinclair/typebox";
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { type Backup, isBackupOfCluster } from "../../cluster/backup/backup.ts";
import { RESTORE } from "../../cluster/backup/calls.ts";
import { backupsAfterTimeline, historyOf, replacedHistoryAt } from "../../cluster/backup/histories.ts";
import type { RestoreExpectation, RestoreRequest } from "../../cluster/backup/restore.ts";
import { type ParsedTarget, restoreExpectationOf } from "../../cluster/backup/restore-plan.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  backupsInListings,
  chooseForRestore,
  rankForRestore,
  refuseIfListingFailed,
  restorableStandbys,
  restoreCommandIn,
} from "../../decision/backup/choose-copy.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { archiveNow } from "../../job-launch/archive-now.ts";
import { listBackups } from "../../job-launch/plan-restore-test.ts";
import { parseInstant, toInstant, withZone } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, invalidInput, requireGranted } from "../http/problem.ts";
import {
  jobLaunchPortsOf,
  readSnapshot,
  refuseInStandbyCluster,
  requireEpochState,
  requireMemberNamed,
} from "../http/read-snapshot.ts";
import type { RestoreRequestSchema } from "./restore-documents.ts";

type Body = Static<typeof RestoreRequestSchema>;

/** The difference between the hosts' clocks that is tolerated when a target time lies in the future. */
const CLOCK_SKEW_MS_MAX = 5_000;

/**
 * Validates a restore request, and chooses the host and the backup. Planning changes nothing.
 *
 * @param hosts the candidate hosts, best first. If absent, the candidates are the standbys that could become
 * primary.
 * @returns the member, its request, and the size of the backup. The size is 0 if the operator has supplied
 * the backup.
 * @throws {ApiProblem} 422 for an invalid request, 409 for a request that the cluster cannot meet.
 */
export async function planRestore(
  ports: ApiPorts,
  body: Body,
  hosts?: readonly [Member, ...Member[]],
): Promise<{ readonly member: Member; readonly restore: RestoreRequest; readonly bytes: number }> {
  const snapshot = readSnapshot(ports);
  refuseInStandbyCluster(snapshot, "to restore");
  const aim = parseRecoveryTarget(body, ports.clock.wallMs());
  const restoreCommand = requireGranted(restoreCommandIn(snapshot.state));
  const replacedHistory = aim.atMs === undefined ? null : replacedHistoryAt(snapshot.state, aim.atMs);
  if (replacedHistory?.givenUpTo !== undefined && body.timeline === undefined)
    throw conflict(
      "history-given-up",
      `The target is before ${toInstant(replacedHistory.untilMs)}, when this site was demoted and discarded its diverged WAL. A restore here could replay that WAL. Nothing was changed.`,
      `--timeline ${replacedHistory.timeline} restores this site's old timeline anyway. For what the other site wrote in that period, restore on that site.`,
    );
  const expected = restoreExpectationOf(snapshot.state, aim, (body.timeline ?? null) as TimelineId | null);
  const standbys = hosts ?? (await standbysForRestore(ports, snapshot, body.member));
  const { member, source, backup } = await chooseBackupSource(ports, body, standbys, { aim, expected });
  const target = { kind: aim.kind, value: aim.value };
  const shorterFlag = body.acceptShorter === true ? ({ acceptsShorter: true } as const) : {};
  const skipVerifyFlag = body.skipVerify === true ? ({ skipsVerify: true } as const) : {};
  const restore = { target, source, restoreCommand, ...expected, ...shorterFlag, ...skipVerifyFlag };
  return { member, restore, bytes: backup?.bytes ?? 0 };
}

/**
 * Has the primary archive its current WAL. For the target `latest`, the result then also says where the
 * archive ends.
 * @param plannedIn the cluster state from before the restore was planned.
 * @throws {ApiProblem} 409 if the target needs WAL that is not archived, or lies on a timeline that has begun
 * since the planning.
 */
export async function withArchiveEnd(
  ports: ApiPorts,
  restore: RestoreRequest,
  plannedIn: ClusterState,
): Promise<RestoreRequest> {
  const { lastWal, endLsn, whyIncomplete: lack, isEndUnknown } = await archiveNow(jobLaunchPortsOf(ports));
  if (restore.target.kind !== "latest") return restore;
  const { state } = readSnapshot(ports);
  const timeline = restore.history?.timeline ?? null;
  if (state.reign === null || currentTimelineOf(state) !== timeline) {
    // Listing the backups and archiving can outlast a failover. The planned timeline then lacks the new
    // primary's commits, and the chosen standby may be that primary.
    if (timeline !== null && currentTimelineOf(plannedIn) === timeline)
      throw conflict(
        "restore-refused",
        `The primary has changed while the restore was prepared, so the latest WAL is no longer on timeline ${timeline}. Nothing was changed.`,
        "Run the command again.",
      );
    return { ...restore, lastWal: null };
  }
  if (lack === null || restore.acceptsShorter === true)
    return {
      ...restore,
      lastWal,
      ...(endLsn === null ? {} : { endLsn }),
      ...(isEndUnknown === true ? { isEndUnknown } : {}),
    };
  throw conflict(
    "archive-behind",
    `The latest WAL is not known to be archived: ${lack}. Nothing was changed.`,
    "'guacamole status' shows the primary and the archive. Run the command again when both work, or add --accept-shorter: the restore then reports what is missing.",
  );
}

function currentTimelineOf({ reign }: ClusterState): TimelineId | null {
  return reign === null ? null : (historyOf(reign)?.timeline ?? null);
}

/** Validates and parses the recovery target of a request. @throws {ApiProblem} 422 */
export function parseRecoveryTarget(
  { to, toLsn, toName, latest, from, command }: Body,
  nowMs: number,
): ParsedTarget {
  if ([to, toLsn, toName, latest].filter((each) => each !== undefined).length !== 1)
    throw invalidInput("Give exactly one recovery target: to, toLsn, toName or latest.");
  if (from !== undefined && command !== undefined)
    throw invalidInput("Give either from or command, not both.");
  if (toName !== undefined) return { kind: "name", value: toName };
  if (toLsn !== undefined) {
    const lsn = parseLsn(toLsn);
    if (!lsn.ok) throw invalidInput(`toLsn: ${lsn.error}.`);
    return { kind: "lsn", value: toLsn, lsn: lsn.value };
  }
  if (to === undefined) return { kind: "latest", value: "" };
  const value = withZone(to);
  const at = parseInstant(value);
  if (!at.ok) throw invalidInput(`The target ${at.error}. Without a zone it is UTC.`);
  if (at.value < 0) throw invalidInput("The target is before 1970.");
  if (at.value > nowMs + CLOCK_SKEW_MS_MAX)
    throw invalidInput(
      `The target ${toInstant(at.value)} is in the future: it is ${toInstant(nowMs)} now. Without a zone it is UTC.`,
    );
  return { kind: "time", value, atMs: at.value };
}

/** Returns the named member, or else the standbys that can run a restore, best first. */
async function standbysForRestore(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  name: string | undefined,
): Promise<readonly [Member, ...Member[]]> {
  if (name !== undefined) return [requireNotPrimary(snapshot, requireMemberNamed(snapshot.state, name))];
  const standbys = restorableStandbys(snapshot, requireEpochState(snapshot, "to restore"));
  const candidates = await Promise.all(
    standbys.map(async (member) => {
      const answer = await ports.ask(member.id, RESTORE, { kind: "describe-restore" });
      return { member, isFree: answer.ok && (answer.value?.keptIn ?? null) === null };
    }),
  );
  const [best, ...others] = rankForRestore(candidates);
  if (best !== undefined) return [best, ...others];
  throw conflict(
    "member-unsuitable",
    "A restore begins on a standby, and no suitable standby is running. Nothing was changed.",
    "If the members' data is lost, name one that was a standby with --member. A cluster of one member needs a second one: 'guacamole member add'.",
  );
}

/** Returns the member unless it is the primary. @throws {ApiProblem} 409 */
export function requireNotPrimary({ state }: ClusterSnapshot, member: Member): Member {
  if (state.reign?.primaryId !== member.id) return member;
  throw conflict(
    "member-is-primary",
    `${member.name} is the primary. A restore begins on a standby, so that the primary's data is safe until the recovery has succeeded. Nothing was changed.`,
    "Name a standby, or leave the member out.",
  );
}

async function chooseBackupSource(
  ports: ApiPorts,
  { from, command, skipVerify }: Body,
  standbys: readonly [Member, ...Member[]],
  { aim, expected }: { readonly aim: ParsedTarget; readonly expected: RestoreExpectation },
): Promise<{ readonly member: Member; readonly source: RestoreRequest["source"]; readonly backup?: Backup }> {
  if (from !== undefined) return { member: standbys[0], source: { kind: "directory", value: from } };
  if (command !== undefined) return { member: standbys[0], source: { kind: "command", value: command } };
  const snapshot = readSnapshot(ports);
  const listings = await listBackups(ports, standbys);
  requireGranted(refuseIfListingFailed(listings));
  const copies = backupsInListings(listings);
  const fromWal = statusOf(snapshot, standbys[0].id)?.archive?.fromWal ?? null;
  const chosen = chooseForRestore(snapshot.state, copies, { aim, expected }, fromWal);
  if (chosen !== null && (chosen.trust !== "damaged" || skipVerify === true)) return chosen;
  if (chosen !== null)
    throw conflict(
      "backup-unknown",
      `Every backup for this target has damaged pages, or is affected by damage that a restore test found; the newest is ${chosen.backup.name}. Nothing was changed.`,
      "'guacamole status' and 'guacamole backup list' show the details. --skip-verify uses that backup anyway: check the data afterwards.",
    );
  const clusterBackups = copies
    .map(({ backup }) => backup)
    .filter((each) => isBackupOfCluster(snapshot.state, each));
  const [oldest] = clusterBackups;
  const whyNoBackup =
    oldest === undefined
      ? `No backup of this cluster was found on ${standbys.map((each) => each.name).join(" or ")}`
      : backupsAfterTimeline(expected.givenUpTimeline, clusterBackups).length === 0
        ? "No backup has been taken since this site was promoted again, and an earlier one could replay the diverged WAL that it discarded when it was demoted"
        : `No backup that leads to timeline ${expected.history?.timeline} ended before the target; the oldest backup ended at ${toInstant(oldest.endedAtMs)}`;
  const isOfOtherMajor = ({ systemIdentifier = "" }: Backup) =>
    snapshot.state.formerSystems?.includes(systemIdentifier);
  const otherMajorNote = copies.some(({ backup }) => isOfOtherMajor(backup))
    ? ". Backups of another major version can be restored only into a new cluster"
    : "";
  const errors = listings.flatMap(({ member, answer }) =>
    answer.ok ? [] : [` (${member.name}: ${answer.error})`],
  );
  throw conflict(
    "backup-unknown",
    `${whyNoBackup}${errors.join("")}${otherMajorNote}. Nothing was changed.`,
    "'guacamole backup list' shows guacamole's backups. For another backup, give its directory with --from, or a command that fetches it with --command.",
  );
}
