/** What a recovery finds of PostgreSQL on this host. It only reads files: no supervisor needs to run. */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import type { MemberPlace } from "../../cli/members/recover-ports.ts";
import type { FencingState } from "../../cluster/observation.ts";
import { identifierOf, majorOfData } from "../../postgres/data-directory.ts";
import { endOfWal } from "../../postgres/wal/wal-end.ts";
import { INITIAL_FENCING_STATE, parseFencingState } from "../../supervisor/failover/fencing-state.ts";
import { type StatePaths, statePaths } from "../../supervisor/state-directory.ts";
import { defaultSocketPath } from "../../supervisor/supervise.ts";
import { loadMemberConfig } from "../config/config-file.ts";

export interface SurvivingData {
  /** Why it cannot be primary, as a clause. Null: nothing shows that. */
  readonly problem: string | null;
  readonly promises: FencingState;
  /** Null: the files do not show it. */
  readonly walEnd: Position | null;
}

/** Null: no configuration says where the data of this member is, or it cannot be seen from here. */
export function lookAtSurvivor(
  { dataDir, configPath }: MemberPlace,
  systemIdentifier: string | null,
): SurvivingData | null {
  const config = loadMemberConfig(configPath ?? null, process.env);
  if (!config.ok || resolve(config.value.dataDir) !== resolve(dataDir)) return null;
  const { postgres, supervisorSocket } = config.value;
  if (postgres === null) return null;
  const paths = statePaths(postgres.dataDir);
  // In a pod only the supervisor's container may have the volume.
  if (supervisorSocket !== defaultSocketPath(postgres.dataDir) && !existsSync(paths.stateDirectory))
    return null;
  const { promisesFile } = paths;
  try {
    const promises = existsSync(promisesFile)
      ? parseFencingState(readFileSync(promisesFile, "utf8"), promisesFile)
      : INITIAL_FENCING_STATE;
    // A complete clone: the supervisor puts it in place at its start.
    if (existsSync(paths.cloneMarkFile)) return { problem: null, promises, walEnd: null };
    const problem = whyUnusable(paths, systemIdentifier);
    const walEnd = problem === null ? endOfWal(join(paths.dataDirectory, "pg_wal")) : null;
    return { problem, promises, walEnd };
  } catch (error) {
    return { problem: messageOf(error), promises: INITIAL_FENCING_STATE, walEnd: null };
  }
}

function whyUnusable(paths: StatePaths, systemIdentifier: string | null): string | null {
  const { dataDirectory } = paths;
  if (majorOfData(dataDirectory) === null)
    return `${dataDirectory} has no PostgreSQL data that this user can read (is its volume mounted?)`;
  if (isHalfRewound(paths)) return `a rewind of ${dataDirectory} did not finish, so its data is inconsistent`;
  if (identifierOf(dataDirectory) !== systemIdentifier)
    return `${dataDirectory} does not have the system identifier of this cluster's data`;
  return null;
}

/** The mark stays if somebody puts a backup in place of the data. Then the control file is another than the one that was kept with it. */
function isHalfRewound({ rewindMarkFile, distrustedFile, dataDirectory }: StatePaths): boolean {
  if (!existsSync(rewindMarkFile)) return false;
  const controlFile = join(dataDirectory, "global", "pg_control");
  if (!existsSync(distrustedFile) || !existsSync(controlFile)) return true;
  return readFileSync(distrustedFile).equals(readFileSync(controlFile));
}
