/**
 * Recovers a copy of a base backup to a target, in a separate PostgreSQL server.
 *
 * That server has the cluster's configuration, but is isolated from the live cluster: it only reads the
 * archive. The recovery ends with a promotion, so that no WAL after the target is ever replayed on the
 * recovered data.
 */

import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { RestoreTarget } from "../../cluster/backup/restore.ts";
import { requireControlData } from "../control-data.ts";
import { removeFromAutoConf } from "../parameters/auto-conf.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import { pauseSubscriptionsInCopy } from "../replication/pause-subscriptions.ts";
import { ScratchServer, type ScratchServerOptions, type ScratchSettings } from "../scratch-server.ts";
import { LOG_LINE_PREFIX, recoveryResultIn, wrongSegmentSizeIn } from "./recovery-log.ts";
import { withReplaySpool } from "./replay-spool.ts";
import { substitutePathPlaceholder } from "./shell-path.ts";
import { type UnusableObject, unusableObjectsIn } from "./unusable-objects.ts";

export interface BackupRecovery {
  readonly binDirectory: string;
  /** The copy of the backup, which the recovery modifies. */
  readonly dataDirectory: string;
  /** The directory for the recovering server's configuration, socket and log. */
  readonly workDirectory: string;
  /** The configuration file of the member's PostgreSQL. The file may be missing. */
  readonly memberConfigFile: string;
  readonly memberDataDirectory: string;
  /**
   * The value for `max_prepared_transactions`, taken from the control files. The recovery is retried with a
   * higher value if the WAL needs one.
   */
  readonly preparedMax: number;
  /** Whether the member has a data directory with data, in addition to the copy. */
  readonly isBesideData: boolean;
  /**
   * Whether replay may create tablespaces. True if an operator has emptied the locations of the tablespaces
   * that are newer than the backup.
   */
  readonly mayLinkTablespaces: boolean;
  /** If null, the target in the backup's `postgresql.auto.conf` applies. */
  readonly target: RestoreTarget | null;
  /** If set, recovery stops before the record at this LSN, instead of at `target`. */
  readonly stopLsn?: Lsn | undefined;
  /** The value for `recovery_target_timeline`. It is used only if `target` or `stopLsn` is set. */
  readonly timeline: string;
  /** Whether recovery may end where the WAL ends, if that is before the target. */
  readonly acceptsShorter: boolean;
  /** If null, the `restore_command` in the backup's `postgresql.auto.conf` applies. */
  readonly restoreCommand: string | null;
  /** Whether the recovering server runs at a lower priority than the member's PostgreSQL. */
  readonly isBackground?: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const KEPT_WAL_MB_MIN = 128;

/** Files that an earlier run or recovery of a server may have left in the data directory. */
const LEFTOVER_FILES = ["postmaster.pid", "postmaster.opts", "standby.signal", "promote"] as const;

/** Returns the path of the last recovery's log, which includes all output of `restore_command`. */
export function recoveryLogOf(workDirectory: string): string {
  return join(workDirectory, "restore.log");
}

/**
 * Recovers the copy, and retries after the failures that have a known remedy. `recovery-log.ts` extracts from
 * the returned log how far recovery got, or why it failed.
 * @throws {Error} if the recovery is cancelled, or if the copy's subscriptions cannot be paused.
 */
export async function recoverBackup(recovery: BackupRecovery): Promise<{
  readonly isRecovered: boolean;
  readonly log: string;
  readonly unusable: readonly UnusableObject[];
}> {
  const logFile = recoveryLogOf(recovery.workDirectory);
  rmSync(logFile, { force: true });
  let log = "";
  // Each further attempt continues from the last restartpoint.
  for (let attempt: BackupRecovery | null = recovery; attempt !== null;) {
    const unusable = await withReplaySpool(recovery.dataDirectory, runServer.bind(null, attempt));
    const previousLogLength = log.length;
    log = readFileSync(logFile, "utf8");
    if (unusable !== null) return { isRecovered: true, log, unusable };
    attempt = await nextAttempt(attempt, log.slice(previousLogLength));
  }
  return { isRecovered: false, log, unusable: [] };
}

/** Returns the options for another attempt that avoids the failure in `log`, or null if no retry can help. */
async function nextAttempt(failed: BackupRecovery, log: string): Promise<BackupRecovery | null> {
  const { binDirectory, dataDirectory, restoreCommand, target } = failed;
  if (log.includes("FATAL:  maximum number of prepared transactions reached")) {
    // Replay has written the primary's value at that time into the control file. PostgreSQL checks the other
    // limits only with `hot_standby`.
    const control = await requireControlData({ binDirectory }, dataDirectory);
    const preparedMax = control.limits.max_prepared_transactions;
    return preparedMax > failed.preparedMax ? { ...failed, preparedMax } : null;
  }
  // `stopLsn` lies before the end of the backup, which only replay reveals for a backup of a primary. The
  // target time may still lie after that end, so the time is tried instead.
  if (failed.stopLsn !== undefined && log.includes("stop point is before consistent recovery point"))
    return { ...failed, stopLsn: undefined };
  if (!failed.acceptsShorter) return null;
  if (!recoveryResultIn(log).hasReachedTarget)
    return target?.kind === "latest"
      ? null
      : { ...failed, stopLsn: undefined, target: { kind: "latest", value: "" } };
  // `guacamole wal fetch` aborts a recovery if it cannot read the archive. A shorter result is accepted in
  // this case, so the retry treats that failure as the end of the WAL.
  const failAsNotFound = " || exit 1";
  if (
    /FATAL: {2}could not restore file .* exit code/.test(log) &&
    restoreCommand?.endsWith(failAsNotFound) === false
  )
    return { ...failed, restoreCommand: `(${restoreCommand}\n)${failAsNotFound}` };
  const wrongSize = wrongSegmentSizeIn(log);
  if (wrongSize === null || restoreCommand === null) return null;
  // If the short segment is padded with zeros, PostgreSQL replays it up to its last complete record.
  const padWithZeros = ` && case %f in *.history) ;; *) truncate -c -s ${wrongSize.segmentBytes} %p;; esac`;
  return restoreCommand.endsWith(padWithZeros)
    ? null
    : { ...failed, restoreCommand: `(${restoreCommand}\n)${padWithZeros}` };
}

/**
 * Runs one attempt of the recovery.
 * @returns the unusable objects in the recovered data, or null if the server was not promoted or did not shut
 * down cleanly.
 */
async function runServer(recovery: BackupRecovery): Promise<readonly UnusableObject[] | null> {
  const { dataDirectory, workDirectory, clock, signal } = recovery;
  for (const name of LEFTOVER_FILES) rmSync(join(dataDirectory, name), { force: true });
  const recoverySignal = join(dataDirectory, "recovery.signal");
  // Somebody may have created `recovery.signal` as root, so the file is replaced and not overwritten.
  rmSync(recoverySignal, { force: true });
  writeFileSync(recoverySignal, "");
  if (recovery.restoreCommand !== null) removeFromAutoConf(dataDirectory, new Set(["restore_command"]));
  // This server archives nothing. Without `wal_keep_size`, a checkpoint would remove the new timeline's first
  // segment before a member has archived it. PostgreSQL rounds the size down to whole segments.
  const { walSegmentBytes } = await requireControlData(recovery, dataDirectory);
  const settings = { wal_keep_size: `${Math.max(KEPT_WAL_MB_MIN, walSegmentBytes / 2 ** 20)}MB` };
  // The WAL record of `CREATE TABLESPACE` names an absolute path, where files may remain even after their
  // data directory is gone. With a read-only `pg_tblspc`, PostgreSQL cannot create the link, and recovery
  // fails before it writes to that path.
  const links = join(dataDirectory, "pg_tblspc");
  if (!recovery.mayLinkTablespaces) chmodSync(links, 0o500);
  try {
    await using server = startIsolatedServer(recovery, { logFile: recoveryLogOf(workDirectory), settings });
    const isPromoted = await server.untilReady(clock, () => !existsSync(recoverySignal));
    const isClean = isPromoted && (await server.stop("fast"));
    if (signal.aborted) throw new Error("it was cancelled");
    if (!isClean) return null;
    const paused = await pauseSubscriptionsInCopy(server);
    if (!paused.ok) throw new Error(paused.error);
    return await unusableObjectsIn(server);
  } finally {
    if (existsSync(links)) chmodSync(links, 0o700);
  }
}

/** The options for starting an isolated server on a copy of a backup. */
export type IsolatedServerOptions = Omit<BackupRecovery, "mayLinkTablespaces" | "acceptsShorter">;

/**
 * Starts an isolated server on a copy of a backup.
 * @param overrides the server's `pg_hba.conf` rule, its log file, and the settings that differ from those of
 * a recovery.
 */
export function startIsolatedServer(
  options: IsolatedServerOptions,
  overrides: Partial<Pick<ScratchServerOptions, "hba" | "logFile" | "settings">>,
): ScratchServer {
  const { binDirectory, dataDirectory, workDirectory, isBackground = false, signal } = options;
  return new ScratchServer({
    ...{ binDirectory, dataDirectory, workDirectory, isBackground, signal, ...overrides },
    name: "restore",
    configuration: renderSettings(options),
    settings: { ...recoverySettings(options), ...overrides.settings },
  });
}

/** Returns the settings that a recovering server has in addition to those of every scratch server. */
export function recoverySettings({
  target,
  timeline,
  stopLsn,
}: Pick<BackupRecovery, "target" | "timeline" | "stopLsn">): ScratchSettings {
  return {
    hot_standby: "off",
    log_line_prefix: LOG_LINE_PREFIX,
    log_timezone: "UTC",
    timezone: "UTC",
    datestyle: "ISO",
    recovery_min_apply_delay: "0",
    recovery_target_action: "promote",
    ...(stopLsn === undefined
      ? target !== null && targetSettings(target, timeline)
      : {
          ...targetSettings({ kind: "lsn", value: formatLsn(stopLsn) }, timeline),
          recovery_target_inclusive: "off",
        }),
  };
}

function targetSettings({ kind, value }: RestoreTarget, timeline: string): Readonly<Record<string, string>> {
  const targetParameters = ["recovery_target", "lsn", "name", "time", "xid"].map((name) =>
    name === "recovery_target" ? name : `recovery_target_${name}`,
  );
  const chosenParameter = kind === "latest" ? null : `recovery_target_${kind}`;
  return {
    recovery_target_timeline: timeline,
    recovery_target_inclusive: "on",
    ...Object.fromEntries(
      targetParameters.filter((name) => name !== chosenParameter).map((name) => [name, ""]),
    ),
    // The chosen target comes last, because PostgreSQL refuses to unset one target parameter while another is
    // set.
    ...(chosenParameter === null
      ? {}
      : { [chosenParameter]: kind === "time" ? withUtcOffset(value) : value }),
  };
}

/**
 * Replaces a UTC zone name with a numeric offset, because PostgreSQL does not know time zone names yet when
 * it reads the target at startup.
 */
function withUtcOffset(time: string): string {
  return time.replace(/ ?(?:Z|UTC|GMT)$/i, "+00");
}

/**
 * Returns the text of the server's configuration file. `restore_command` goes into this file and not onto the
 * command line, because it may contain a secret key.
 */
function renderSettings(recovery: IsolatedServerOptions): string {
  const { memberConfigFile, memberDataDirectory, isBesideData, dataDirectory, restoreCommand } = recovery;
  const memberConfig = existsSync(memberConfigFile) ? readFileSync(memberConfigFile, "utf8") : "";
  const [, configuredPreparedMax = "0"] = /^max_prepared_transactions = '(\d+)'/m.exec(memberConfig) ?? [];
  const baseFileIn = (directory: string) => quoteSetting(`${directory}/postgresql.conf`);
  return [
    // If the data was restored by hand, its `postgresql.conf` has moved to the copy's directory with it, so
    // the include is redirected.
    isBesideData
      ? memberConfig
      : memberConfig.replace(baseFileIn(memberDataDirectory), () => baseFileIn(dataDirectory)),
    `max_prepared_transactions = ${Math.max(recovery.preparedMax, Number(configuredPreparedMax))}`,
    `restore_command = ${quoteSetting(withAbsolutePath(restoreCommand ?? "", dataDirectory)).replaceAll("\n", "\\n")}\n`,
  ].join("\n");
}

/**
 * Makes `%p` in a `restore_command` an absolute path, by putting the data directory before it. With a
 * relative `%p`, pgBackRest refuses to work anywhere but in the directory that its own configuration names.
 */
export function withAbsolutePath(command: string, dataDirectory: string): string {
  const absolutePath = `${dataDirectory.replaceAll("%", "%%")}/%p`;
  return substitutePathPlaceholder(command, absolutePath, (at) => /[\s"'=>]/.test(command[at - 1] ?? ""));
}
