/**
 * Chooses the backup and the host for a restore or a restore test. Each host may have its own storage, so the
 * choice of the backup also determines the member.
 */
import { ok, type Result } from "../../base/result.ts";
import {
  type Backup,
  type BackupReport,
  isBackupOf,
  isLastMade,
  restoreSourceOf,
} from "../../cluster/backup/backup.ts";
import { standingsOf, TRUSTS, type Trust } from "../../cluster/backup/faults.ts";
import { laterThan } from "../../cluster/backup/histories.ts";
import type { RestoreExpectation, RestoreRequest } from "../../cluster/backup/restore.ts";
import { type Aim, chooseBackup, expectationOf } from "../../cluster/backup/restore-plan.ts";
import type { Member } from "../../cluster/member.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf, whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { ClusterState, Reign } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";
import { stayingDataMembers } from "../cluster-view.ts";
import { type Decided, refused } from "../refused.ts";

/** A host's answer to the request for its list of backups. */
export interface Listing {
  readonly member: Member;
  readonly answer: Result<BackupReport | null, string>;
}

/** A backup, together with a member whose host can read it. */
export interface Copy {
  readonly member: Member;
  readonly backup: Backup;
  readonly source: RestoreRequest["source"];
}

export const LATEST = { kind: "latest", value: "" } as const;

/**
 * Lists the backups of all listings, oldest first. If several hosts list the same backup, they keep the order
 * of the listings.
 */
export function copiesIn(listings: readonly Listing[]): readonly Copy[] {
  return listings
    .flatMap(({ member, answer }) => {
      const report = answer.ok ? answer.value : null;
      return (
        report?.backups.map((backup) => ({ member, backup, source: restoreSourceOf(report, backup) })) ?? []
      );
    })
    .sort((one, other) => one.backup.endedAtMs - other.backup.endedAtMs);
}

/**
 * Refuses if some host has failed to list its backups and no host has returned a list. Storage that cannot be
 * read must not be mistaken for empty storage.
 */
export function checkListed(listings: readonly Listing[]): Decided<null> {
  const errors = listings.flatMap(({ member, answer }) =>
    answer.ok ? [] : `${member.name}: ${answer.error}`,
  );
  if (errors.length === 0 || listings.some(({ answer }) => answer.ok && answer.value !== null))
    return ok(null);
  return refused(
    "backup-unknown",
    `The backups cannot be listed (${errors.join("; ")}). Nothing was changed.`,
    "'guacamole doctor' on that host tests the storage. Run the command again when the storage responds.",
  );
}

/** Returns the `restore_command` that fetches WAL from the archive, or a refusal if the spec has none. */
export function restoreCommandIn({ spec }: ClusterState): Decided<string> {
  const command = restoreCommandOf(spec);
  if (command !== "") return ok(command);
  return refused(
    "archive-unknown",
    "guacamole does not know how to get WAL from the archive. Nothing was changed.",
    "Name the archive, for instance: guacamole backup set --archive-dir /backup/wal. Or set restore_command with 'guacamole config set'.",
  );
}

/**
 * Refuses if a backup is being removed. Call it after the operation that reads the backup is in the Raft log.
 * No removal can start from then on, but one may have started since the backup was chosen.
 */
export function checkNotExpiring({ expiry }: ClusterState, { value }: Copy["source"]): Decided<null> {
  const words = value.split(/[^\w.-]+/);
  const name = expiry?.backups?.find((each) => words.includes(each));
  if (name === undefined) return ok(null);
  return refused(
    "backup-unknown",
    `The backup ${name} is being removed: it has expired. Nothing was changed.`,
    "'guacamole backup expire --dry-run' shows which backups are kept.",
  );
}

// ---- a restore --------------------------------------------------------------------------------------------------------

/** Lists the standbys on which a backup could be restored, and which could then become the primary. */
export function restorableStandbys(snapshot: ClusterSnapshot, { primaryId }: Reign): readonly Member[] {
  return stayingDataMembers(snapshot.state).filter(
    (member) =>
      member.id !== primaryId &&
      whyNeverPrimary(snapshot.state.spec, member) === null &&
      statusOf(snapshot, member.id)?.postgres.kind === "standby",
  );
}

/**
 * Sorts standbys for a restore, best first. A standby is preferred if it holds nothing of an earlier restore
 * (`isFree`), and then if its release compares the result with the request.
 */
export function rankForRestore(
  snapshot: ClusterSnapshot,
  standbys: readonly { readonly member: Member; readonly isFree: boolean }[],
): readonly Member[] {
  const isCurrent = ({ id }: Member) => Number((statusOf(snapshot, id)?.featureLevel ?? 0) >= 6);
  return standbys
    .toReversed()
    .sort((a, b) => Number(b.isFree) - Number(a.isFree) || isCurrent(b.member) - isCurrent(a.member))
    .map(({ member }) => member);
}

/**
 * Chooses the backup for a restore. Of the backups that can be recovered to the target, it is the newest
 * among the most trusted.
 * @returns null if no backup can be recovered to the target.
 */
export function chooseForRestore(
  state: ClusterState,
  copies: readonly Copy[],
  { aim, expected }: { readonly aim: Aim; readonly expected: RestoreExpectation },
  fromWal: string | null,
): (Copy & { readonly trust: Trust }) | null {
  const all = copies.map(({ backup }) => backup).filter((each) => isBackupOf(state, each));
  const standings = standingsOf(state, all);
  for (const trust of TRUSTS) {
    const backups = standings.flatMap((each) => (each.trust === trust ? [each.backup] : []));
    const chosen = chooseBackup(laterThan(expected.givenUpTimeline, backups), aim, expected.history, fromWal);
    const copy = copies.find(({ backup }) => backup.name === chosen?.name);
    if (copy !== undefined) return { ...copy, trust };
  }
  return null;
}

// ---- a rehearsal ------------------------------------------------------------------------------------------------------

/**
 * Lists the members that can run a restore test, best first. A member only provides its host, and none of its
 * data is read. The primary is used only if it is the only member with data.
 */
export function rehearsalHosts(snapshot: ClusterSnapshot): readonly Member[] {
  const all = stayingDataMembers(snapshot.state);
  if (all.length === 1) return all;
  const isDelayed = (member: Member) => Number(delayOf(snapshot.state.spec, member.name) !== null);
  return all
    .filter(({ id }) => !isUnreachable(snapshot, id) && statusOf(snapshot, id)?.postgres.kind === "standby")
    .toReversed()
    .sort((one, other) => isDelayed(one) - isDelayed(other));
}

/**
 * Chooses the backup for a restore test: the one named `wanted`, or else the newest one that can be recovered
 * to the present.
 */
export function chooseForRehearsal(
  state: ClusterState,
  listings: readonly Listing[],
  wanted?: string,
): Decided<Copy> {
  const damaged = listings
    .flatMap(({ answer }) => (answer.ok ? (answer.value?.damaged ?? []) : []))
    .find(({ name }) => (wanted === undefined ? isLastMade(state, name) : name === wanted));
  if (damaged !== undefined)
    return refused(
      "rehearsal-refused",
      `The backup ${damaged.name} is damaged: ${damaged.why}.`,
      "Check its storage, and make a new one with 'guacamole backup create'. --backup names another.",
    );
  const copies = copiesIn(listings);
  const fitting = copies
    .map(({ backup }) => backup)
    .filter((backup) => isBackupOf(state, backup) && backup.name === (wanted ?? backup.name));
  const { history, givenUpTimeline } = expectationOf(state, LATEST, null);
  const chosen = chooseBackup(laterThan(givenUpTimeline, fitting), LATEST, history, null);
  const found = copies.find(({ backup }) => backup.name === chosen?.name);
  if (found !== undefined) return ok(found);
  const errors = listings.flatMap(({ member, answer }) => {
    const problem = answer.ok ? (answer.value?.problem ?? null) : answer.error;
    return problem === null ? [] : [` (${member.name}: ${problem})`];
  });
  const what = wanted === undefined ? "backup" : `backup '${wanted}'`;
  return refused(
    "backup-unknown",
    fitting.length > 0
      ? `No ${what} leads to the cluster's current data: a restore, or a failover with data loss, has abandoned its timeline.`
      : `No ${what} of this cluster was found on ${listings.map(({ member }) => member.name).join(" or ")}${errors.join("")}.`,
    "'guacamole backup list' shows the backups, and 'guacamole backup create' makes one.",
  );
}
