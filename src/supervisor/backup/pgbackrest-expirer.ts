/**
 * Runs pgBackRest's `expire` to remove exactly what the cluster has decided, regardless of the retention in
 * pgBackRest's configuration file.
 */

import { segmentPositionDigitsOf } from "../../base/wal-names.ts";
import type { PgBackRest } from "../../cluster/backup/backup-tool.ts";
import type { WalRemovalBoundary } from "../../cluster/backup/expiry.ts";
import {
  archiveInInfo,
  logOptions,
  pgbackrestCommand,
  pgbackrestEnvironment,
} from "../../postgres/backup/pgbackrest.ts";
import { runProgram } from "../../system/program.ts";
import { jobProgramOptions } from "../process/leftover-program.ts";
import type { Expirer, ExpirerOptions } from "./expirer.ts";
import { infoOutput } from "./pgbackrest-driver.ts";

/** The highest retention value that pgBackRest accepts, which keeps everything. */
const RETAIN_ALL = 9_999_999;

export function pgbackrestExpirer(
  tool: PgBackRest,
  { paths, systemIdentifier, signal, log }: ExpirerOptions,
): Expirer {
  const readArchiveInfo = async () =>
    archiveInInfo(tool, await infoOutput(tool, paths.dataDirectory, [], signal), systemIdentifier);
  /** Runs `expire`. @param walCount the number of newest full backups whose WAL is retained. */
  const expire = async (repository: number, walCount: number, ...options: readonly string[]) => {
    const retention = {
      "full-type": "count",
      full: RETAIN_ALL,
      diff: RETAIN_ALL,
      "archive-type": "full",
      archive: walCount,
    };
    const result = await runProgram({
      command: pgbackrestCommand(
        { ...tool, repository },
        ...Object.entries(retention).map(([key, value]) => `--repo${repository}-retention-${key}=${value}`),
        ...options,
        ...logOptions("off"),
        "expire",
      ),
      environment: pgbackrestEnvironment(process.env, paths.dataDirectory),
      ...jobProgramOptions(paths.backupProgramFile, signal, log),
    });
    if (!result.ok) throw new Error(result.error.message);
  };
  /**
   * pgBackRest removes WAL up to the start of its oldest full backup, so that position must not lie after the
   * cluster's cut.
   */
  const hasRemovableWal = (
    { firstWal, firstNeededWal }: Awaited<ReturnType<typeof readArchiveInfo>>,
    { before }: WalRemovalBoundary,
  ) =>
    firstWal !== null &&
    firstNeededWal !== null &&
    firstWal < firstNeededWal &&
    segmentPositionDigitsOf(firstNeededWal) <= segmentPositionDigitsOf(before);
  return {
    describe: async (backups) => ({ tool: "pgbackrest", backups, removesWal: true, hasLeftovers: false }),
    async removeBackups(backups) {
      const { repository } = await readArchiveInfo();
      // Backups are expired by name. A retention count would also remove the backups of an earlier system in
      // this stanza, and one backup too many if another completes meanwhile.
      for (const { name, prior } of backups)
        if (prior === undefined) await expire(repository, RETAIN_ALL, `--set=${name}`);
    },
    hasOldWal: async (cut) => hasRemovableWal(await readArchiveInfo(), cut),
    async removeOldWal(cut) {
      const archive = await readArchiveInfo();
      if (hasRemovableWal(archive, cut)) await expire(archive.repository, archive.fullCount);
    },
  };
}
