/**
 * Decides whether empty hosts may belong to a cluster that has existed before, from the backups and archived
 * WAL in their storage (roadmap/0015-automatic-initialization.md).
 */
import { isRecord } from "../base/records.ts";
import {
  backupToolForCommand,
  DEFAULT_PGBACKREST_INVOCATION,
  directoryInCommand,
  pgbackrestInCommand,
} from "../cluster/backup/archive-setting.ts";
import type { ConfiguredBackupTool, PgBackRest } from "../cluster/backup/backup-tool.ts";
import type { StorageFinding } from "../cluster/backup/storage-finding.ts";
import type { BootstrapConfig, BootstrapHold, ResolvedSiteSpec } from "./bootstrapper-options.ts";

/** The directories and pgBackRest stanzas in which a cluster's backups and WAL would be. */
export interface StorageLocations {
  readonly directories: readonly string[];
  readonly stanzas: readonly PgBackRest[];
  /**
   * True if no configuration names these locations. A guessed location that cannot be read, as on a host
   * without pgBackRest, does not block the bootstrap.
   */
  readonly isGuess?: true;
}

/**
 * Returns the storage locations that the host's configuration file or the spec names. If they name none, it
 * guesses the pgBackRest stanza with the cluster's name, because a command may have configured that stanza,
 * and such a setting is lost with the cluster. A future standby cluster creates no data of its own, so it has
 * no locations to check.
 */
export function storageLocationsOf(
  tool: ConfiguredBackupTool | null,
  plan: ResolvedSiteSpec | null,
  clusterName: string,
): StorageLocations {
  if (plan?.follow != null) return { directories: [], stanzas: [] };
  const textAt = (...path: readonly string[]) => {
    const value = path.reduce<unknown>((each, key) => (isRecord(each) ? each[key] : null), plan?.sections);
    return typeof value === "string" ? value : null;
  };
  const command = textAt("postgres", "parameters", "cluster", "archive_command") ?? "";
  const stanza = textAt("backups", "archive", "stanza");
  const pgBackRest = tool?.kind === "pgbackrest" ? tool : DEFAULT_PGBACKREST_INVOCATION;
  const stanzaNamed = (name: string) =>
    ({ ...pgBackRest, kind: "pgbackrest", stanza: name, repository: null }) as const;
  const tools = [
    backupToolForCommand(tool, command),
    pgbackrestInCommand(command),
    stanza === null ? null : stanzaNamed(stanza),
  ];
  const directories = [
    ...(tool?.kind === "pg_basebackup" ? [tool.directory, tool.walDirectory] : []),
    textAt("backups", "archive", "directory"),
    directoryInCommand(command),
  ].filter((each): each is string => each?.startsWith("/") === true);
  const stanzas = tools.filter((each) => each?.kind === "pgbackrest");
  if (directories.length + stanzas.length === 0)
    return { directories, stanzas: [stanzaNamed(clusterName)], isGuess: true };
  return {
    directories: [...new Set(directories)],
    stanzas: stanzas.filter((each, at) => stanzas.findIndex((other) => other.stanza === each.stanza) === at),
  };
}

/**
 * Returns the reason not to form an empty cluster, or null if there is none.
 *
 * @param findings null if the storage has not answered yet.
 */
export function holdIfStorageWasUsed(
  { clusterName, backup }: Pick<BootstrapConfig, "clusterName" | "backup">,
  findings: readonly StorageFinding[] | null,
): BootstrapHold | null {
  const formCommand = `'guacamole form --name ${clusterName}'`;
  const findingWithData = findings?.find((each) => "has" in each);
  const evidence =
    findingWithData === undefined ? backup : `${findingWithData.place} has ${findingWithData.has}`;
  if (evidence !== null)
    return {
      kind: "ask",
      why: `all hosts are empty, but the cluster has a backup or an archive (${evidence}). If their disks are not mounted yet, mount them, and restart guacamole. If they are lost, run 'guacamole recover from-backup --key FILE' on one host. To begin without that data, name empty storage, or run ${formCommand}`,
    };
  if (findings === null)
    return {
      kind: "wait",
      why: `it is checking for a backup of an earlier cluster. If that storage hangs, ${formCommand} begins without it`,
    };
  const unreadable = findings.find((each) => "problem" in each);
  if (unreadable === undefined) return null;
  return {
    kind: "ask",
    why: `all hosts are empty, and it is not known whether ${unreadable.place} has a backup of the cluster (${unreadable.problem}). Initialization continues once that storage can be read. To begin without data anyway, run ${formCommand} on one host`,
  };
}

/**
 * Returns the reason not to form an empty cluster on a host whose data may be on a disk that is not mounted, or
 * null if there is none.
 *
 * @param missingDisk says which disk of the host's data directories is not mounted. Null if all are.
 */
export function holdIfDiskIsMissing(missingDisk: string | null): BootstrapHold | null {
  if (missingDisk === null) return null;
  return {
    kind: "ask",
    why: `all hosts look empty, but ${missingDisk}, so it may hold the cluster's data. Mount it, and restart guacamole. If that disk is gone for good, remove its line from that file`,
  };
}
