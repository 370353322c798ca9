/**
 * Inspects the PostgreSQL data on this host for a recovery. The code only reads files, so no supervisor needs
 * to run.
 */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { EPOCH_ZERO } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { MemberPaths, SurvivingWal } from "../cli/members/recover-ports.ts";
import type { FencingState } from "../cluster/observation.ts";
import { epochOfTimeline } from "../cluster/safety/timelines.ts";
import type { ClusterState } from "../cluster/state.ts";
import { loadMemberConfig } from "../config/config-file.ts";
import { isStandby, majorOfData, readSystemIdentifier } from "../postgres/data-directory.ts";
import { readAncestors } from "../postgres/wal/timeline-history.ts";
import { endOfWal } from "../postgres/wal/wal-end.ts";
import { INITIAL_FENCING_STATE } from "../supervisor/safety/fencing-state.ts";
import { parseFencingState } from "../supervisor/safety/fencing-store.ts";
import { defaultSocketPath, type StatePaths, statePaths } from "../supervisor/state-directory.ts";
import { allPostgresIn, directoryId } from "../system/own-processes.ts";

export interface SurvivingData {
  /** A clause that says why this data cannot be the primary's. Null if no problem was found. */
  readonly problem: string | null;
  /**
   * The supervisor's fencing state on disk. It includes the pledges, which record that this host accepts no
   * more WAL of an epoch (one primary's term of office).
   */
  readonly promises: FencingState;
  readonly paths: StatePaths;
}

/**
 * Inspects the member's PostgreSQL data. Returns null if no configuration says where that data is, or if this
 * process cannot see the data.
 */
export function inspectSurvivingData(
  { dataDir, configPath }: MemberPaths,
  systemIdentifier: string | null,
): SurvivingData | null {
  const config = loadMemberConfig(configPath ?? null, process.env);
  if (!config.ok || resolve(config.value.dataDir) !== resolve(dataDir)) return null;
  const { postgres, supervisorSocket } = config.value;
  if (postgres === null) return null;
  const paths = statePaths(postgres.dataDir);
  // In a pod, the volume may be mounted only in the supervisor's container.
  if (supervisorSocket !== defaultSocketPath(postgres.dataDir) && !existsSync(paths.stateDirectory))
    return null;
  const { promisesFile } = paths;
  try {
    const promises = existsSync(promisesFile)
      ? parseFencingState(readFileSync(promisesFile, "utf8"), promisesFile)
      : INITIAL_FENCING_STATE;
    return { problem: whyUnusable(paths, systemIdentifier), promises, paths };
  } catch (error) {
    return { problem: messageOf(error), promises: INITIAL_FENCING_STATE, paths };
  }
}

/**
 * Returns where the surviving WAL ends, together with the epoch that wrote it, because two timelines can have
 * the same number. The error is a clause.
 */
export async function walOfSurvivor(
  { paths, promises }: SurvivingData,
  { reign }: ClusterState,
): Promise<Result<SurvivingWal, string>> {
  const { dataDirectory } = paths;
  if (existsSync(paths.cloneMarkFile)) return err("a clone is about to replace its data");
  if (promises.walEpoch === EPOCH_ZERO) return err(`${paths.promisesFile} has no record of its WAL`);
  try {
    const end = await endOfWal(join(dataDirectory, "pg_wal"));
    if (end === null) return err(`${dataDirectory} has no WAL`);
    const directory = directoryId(dataDirectory);
    const isWriting = !isStandby(dataDirectory) && directory !== null && allPostgresIn(directory).length > 0;
    const epoch = epochOfTimeline(promises, end.timeline);
    const isForeign = reign?.epoch === epoch && end.timeline > (reign.lineage?.timeline ?? end.timeline);
    return ok({ ...end, epoch, isWriting, isForeign, ancestors: readAncestors(dataDirectory, end.timeline) });
  } catch (error) {
    return err(messageOf(error));
  }
}

function whyUnusable(paths: StatePaths, systemIdentifier: string | null): string | null {
  const { dataDirectory } = paths;
  // The marker file means that a clone is complete. The supervisor moves that clone into place when it
  // starts.
  if (existsSync(paths.cloneMarkFile)) return null;
  if (majorOfData(dataDirectory) === null)
    return `${dataDirectory} has no PostgreSQL data that this user can read (is its volume mounted?)`;
  if (!existsSync(join(dataDirectory, "pg_wal")))
    return `${dataDirectory}/pg_wal is missing or a broken link (is its volume mounted?)`;
  if (isHalfRewound(paths)) return `a rewind of ${dataDirectory} did not finish, so its data is inconsistent`;
  if (readSystemIdentifier(dataDirectory) !== systemIdentifier)
    return `${dataDirectory} does not have the system identifier of this cluster's data`;
  return null;
}

/**
 * Checks whether an unfinished `pg_rewind` has left the data inconsistent. The rewind's marker file remains
 * even if somebody replaces the data with a backup. In that case, the control file differs from the one that
 * was retained with the marker file.
 */
function isHalfRewound({ rewindMarkFile, distrustedFile, dataDirectory }: StatePaths): boolean {
  if (!existsSync(rewindMarkFile)) return false;
  const controlFile = join(dataDirectory, "global", "pg_control");
  if (!existsSync(distrustedFile) || !existsSync(controlFile)) return true;
  return readFileSync(distrustedFile).equals(readFileSync(controlFile));
}
