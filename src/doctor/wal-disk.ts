/** Checks `[postgres] wal-disk` against the place of `pg_wal`, for `guacamole doctor`. */
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { PostgresConfig } from "../config/config.ts";
import { loadMemberConfig } from "../config/config-file.ts";
import { clusterFiles } from "../config/neighbours.ts";
import { isWritable } from "../disk/may-access.ts";
import { adviceForBrokenWalLink } from "../supervisor/replication/separate-wal.ts";
import { CHOSEN_WAL_DIRECTORY, hasWalOn, whyWalDiskUnusable } from "../supervisor/replication/wal-disk.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { whyNotWritable } from "../system/write-access.ts";

const subject = "WAL disk";

export function examineWalDisk({
  dataDir,
  walDisk,
  user,
}: Pick<PostgresConfig, "dataDir" | "walDisk" | "user">): readonly HostFinding[] {
  const wal = walOf(dataDir);
  const advice = adviceForBrokenWalLink(dataDir);
  if (advice !== null)
    return [{ subject, state: "wrong", detail: `${join(dataDir, "pg_wal")} is a broken link`, hint: advice }];
  if (walDisk === undefined)
    return wal !== null && CHOSEN_WAL_DIRECTORY.test(wal) ? examineUnusedWal(dirname(wal), dataDir) : [];
  const isInUse = hasWalOn(walDisk, dataDir);
  const problem = isInUse ? null : (whyWalDiskUnusable(walDisk, dataDir) ?? whyNotWritable(walDisk, user));
  if (problem !== null) {
    const hint = `Mount the disk and give the directory to ${user}, or correct [postgres] wal-disk. Until then, this member cannot be cloned.`;
    return [{ subject, state: "wrong", detail: problem, hint }];
  }
  const finding: HostFinding =
    isInUse || wal === null
      ? { subject, state: "good", detail: wal ?? `a directory will be created in ${walDisk}`, hint: null }
      : {
          subject,
          state: "doubtful",
          detail: `[postgres] wal-disk is ${walDisk}, but the WAL is in ${wal}, and is not moved automatically`,
          hint: `Stop PostgreSQL with 'guacamole maintenance on NAME'. Then move that directory into ${walDisk}, and make ${join(dataDir, "pg_wal")} a symbolic link to it. On a standby, 'guacamole member reinit NAME' also does it.`,
        };
  return [finding, ...examineUnusedWal(walDisk, dataDir)];
}

function walOf(dataDirectory: string): string | null {
  const wal = join(dataDirectory, "pg_wal");
  return existsSync(wal) ? realpathSync(wal) : null;
}

/** Names the WAL directories on the disk to which no data of this host's clusters links. */
function examineUnusedWal(disk: string, dataDir: string): readonly HostFinding[] {
  if (!isWritable(disk)) return [];
  const configs = clusterFiles().map((file) => loadMemberConfig(file, {}));
  const others = configs.flatMap((each) => (each.ok ? (each.value.postgres?.dataDir ?? []) : []));
  const used = [dataDir, ...others.filter(existsSync)]
    .flatMap((each) => [each, statePaths(each).asideDirectory, statePaths(each).beforeRestoreDirectory])
    .map(walOf);
  // A directory with a suffix belongs to work on another WAL directory, such as a clone.
  const unused = readdirSync(disk)
    .filter((name) => !name.includes(".") && existsSync(join(disk, name, "archive_status")))
    .map((name) => realpathSync(join(disk, name)))
    .filter((directory) => !used.includes(directory));
  if (unused.length === 0) return [];
  const hint =
    "guacamole never removes it, because it may be the last copy. Remove it once the cluster has all its data, unless another server's pg_wal links to it.";
  return [{ subject, state: "doubtful", detail: `this member does not use ${unused.join(", ")}`, hint }];
}
