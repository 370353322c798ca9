/**
 * Recovers a copy of a base backup to a target, in a server of its own. That has the cluster's configuration, and reaches nothing that lives:
 * it only reads the archive. It ends with a promotion, so that no WAL after the target is ever replayed on that data.
 */

import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { RestoreTarget } from "../../cluster/backup/restore.ts";
import { controlOf } from "../control-data.ts";
import { cleanAutoConf } from "../parameters/auto-conf.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import { pauseInCopy } from "../replication/pause-subscriptions.ts";
import { ScratchServer, type ScratchServerOptions, type ScratchSettings } from "../scratch-server.ts";
import { LOG_LINE_PREFIX, resultIn, wrongSizeIn } from "./recovery-log.ts";
import { withPath } from "./shell-path.ts";
import { type Unusable, unusableIn } from "./unusable-objects.ts";

export interface BackupRecovery {
  readonly binDirectory: string;
  /** A copy: it is changed. */
  readonly dataDirectory: string;
  /** For its configuration, its socket and its log. */
  readonly workDirectory: string;
  /** The configuration of the member's own server. It may be missing. */
  readonly memberConfigFile: string;
  readonly memberDataDirectory: string;
  /** The most prepared transactions at a time, by the control files. A recovery raises it if the WAL has more. */
  readonly preparedMax: number;
  /** The member has data of its own. */
  readonly isBesideData: boolean;
  /** An operator has emptied the places of the tablespaces that are newer than the backup. */
  readonly mayLinkTablespaces: boolean;
  /** Null: as `postgresql.auto.conf` of the backup says. */
  readonly target: RestoreTarget | null;
  /** Recovery ends before this record, in place of the target. */
  readonly stopLsn?: Lsn | undefined;
  /** `recovery_target_timeline`, where there is a target. */
  readonly timeline: string;
  /** If the WAL ends before the target, recovery ends there too. */
  readonly acceptsShorter: boolean;
  /** Null: as `postgresql.auto.conf` says. */
  readonly restoreCommand: string | null;
  /** The server yields to the member's own. */
  readonly isBackground?: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Files of a server that ran, or was recovered, before. */
const LEFT_OVER = ["postmaster.pid", "postmaster.opts", "standby.signal", "promote"] as const;

/** The log of the last recovery, with all that `restore_command` printed. */
export function recoveryLogOf(workDirectory: string): string {
  return join(workDirectory, "restore.log");
}

/** `recovery-log.ts` reads from the log how far it got, or why it failed. @throws {Error} if it is cancelled, or its subscriptions cannot be paused. */
export async function recoverBackup(
  recovery: BackupRecovery,
): Promise<{ readonly isRecovered: boolean; readonly log: string; readonly unusable: readonly Unusable[] }> {
  const logFile = recoveryLogOf(recovery.workDirectory);
  rmSync(logFile, { force: true });
  let log = "";
  // Each further server continues from the last restartpoint.
  for (let attempt: BackupRecovery | null = recovery; attempt !== null; ) {
    const unusable = await runServer(attempt);
    const before = log.length;
    log = readFileSync(logFile, "utf8");
    if (unusable !== null) return { isRecovered: true, log, unusable };
    attempt = await nextAttempt(attempt, log.slice(before));
  }
  return { isRecovered: false, log, unusable: [] };
}

/** What gets past the failure in this log. Null: nothing does. */
async function nextAttempt(failed: BackupRecovery, log: string): Promise<BackupRecovery | null> {
  const { binDirectory, dataDirectory, restoreCommand, target } = failed;
  if (log.includes("FATAL:  maximum number of prepared transactions reached")) {
    // Replay has noted the primary's value of that time. The other limits are compared only with `hot_standby`.
    const control = await controlOf({ binDirectory }, dataDirectory);
    const preparedMax = control.limits.max_prepared_transactions;
    return preparedMax > failed.preparedMax ? { ...failed, preparedMax } : null;
  }
  // Only replay shows where a primary's backup ends, and the time may lie after that.
  if (failed.stopLsn !== undefined && log.includes("stop point is before consistent recovery point"))
    return { ...failed, stopLsn: undefined };
  if (!failed.acceptsShorter) return null;
  if (!resultIn(log).hasReachedTarget)
    return target?.kind === "latest"
      ? null
      : { ...failed, stopLsn: undefined, target: { kind: "latest", value: "" } };
  // `guacamole wal fetch` fails a recovery if it cannot read the archive. Here that may be the end.
  const ending = " || exit 1";
  if (/FATAL: {2}could not restore file .* exit code/.test(log) && restoreCommand?.endsWith(ending) === false)
    return { ...failed, restoreCommand: `(${restoreCommand}\n)${ending}` };
  const wrong = wrongSizeIn(log);
  if (wrong === null || restoreCommand === null) return null;
  // Filled with zeros, the file is replayed up to its last whole record.
  const fill = ` && case %f in *.history) ;; *) truncate -c -s ${wrong.segmentBytes} %p;; esac`;
  return restoreCommand.endsWith(fill) ? null : { ...failed, restoreCommand: `(${restoreCommand}\n)${fill}` };
}

/** @returns null unless it was promoted, and has stopped cleanly. */
async function runServer(recovery: BackupRecovery): Promise<readonly Unusable[] | null> {
  const { dataDirectory, workDirectory, clock, signal } = recovery;
  for (const name of LEFT_OVER) rmSync(join(dataDirectory, name), { force: true });
  const recoverySignal = join(dataDirectory, "recovery.signal");
  // Somebody may have made it as root.
  rmSync(recoverySignal, { force: true });
  writeFileSync(recoverySignal, "");
  if (recovery.restoreCommand !== null) cleanAutoConf(dataDirectory, new Set(["restore_command"]));
  // WAL names a tablespace by its path, where files may outlive their data directory. Without the link to it, recovery ends before it writes there.
  const links = join(dataDirectory, "pg_tblspc");
  if (!recovery.mayLinkTablespaces) chmodSync(links, 0o500);
  try {
    await using server = startSealed(recovery, { logFile: recoveryLogOf(workDirectory) });
    const isPromoted = await server.untilReady(clock, () => !existsSync(recoverySignal));
    const isClean = isPromoted && (await server.stop("fast"));
    if (signal.aborted) throw new Error("it was cancelled");
    if (!isClean) return null;
    const paused = await pauseInCopy(server);
    if (!paused.ok) throw new Error(paused.error);
    return await unusableIn(server);
  } finally {
    if (existsSync(links)) chmodSync(links, 0o700);
  }
}

/** What a server on a copy is started with. */
export type SealedServer = Omit<BackupRecovery, "mayLinkTablespaces" | "acceptsShorter">;

/** @param own its rule for connections, its log, and what differs from a recovery. */
export function startSealed(
  sealed: SealedServer,
  own: Partial<Pick<ScratchServerOptions, "hba" | "logFile" | "settings">>,
): ScratchServer {
  const { binDirectory, dataDirectory, workDirectory, isBackground = false, signal } = sealed;
  return new ScratchServer({
    ...{ binDirectory, dataDirectory, workDirectory, isBackground, signal, ...own },
    name: "restore",
    configuration: renderSettings(sealed),
    settings: { ...recoverySettings(sealed), ...own.settings },
  });
}

/** What a recovery has beyond any scratch server. */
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
    // Nothing is archived here, and a checkpoint would remove the new timeline's first segment before a member has archived it.
    wal_keep_size: "128MB",
    ...(stopLsn === undefined
      ? target !== null && targetSettings(target, timeline)
      : {
          ...targetSettings({ kind: "lsn", value: formatLsn(stopLsn) }, timeline),
          recovery_target_inclusive: "off",
        }),
  };
}

function targetSettings({ kind, value }: RestoreTarget, timeline: string): Readonly<Record<string, string>> {
  const targets = ["recovery_target", "lsn", "name", "time", "xid"].map((name) =>
    name === "recovery_target" ? name : `recovery_target_${name}`,
  );
  const wanted = kind === "latest" ? null : `recovery_target_${kind}`;
  return {
    recovery_target_timeline: timeline,
    recovery_target_inclusive: "on",
    ...Object.fromEntries(targets.filter((name) => name !== wanted).map((name) => [name, ""])),
    // Last: PostgreSQL refuses to unset a target while another is set.
    ...(wanted === null ? {} : { [wanted]: kind === "time" ? withOffset(value) : value }),
  };
}

/** When it starts, PostgreSQL knows no names of zones yet. */
function withOffset(time: string): string {
  return time.replace(/ ?(?:Z|UTC|GMT)$/i, "+00");
}

/** The command may have a key in it, so it is no argument. */
function renderSettings(recovery: SealedServer): string {
  const { memberConfigFile, memberDataDirectory, isBesideData, dataDirectory, restoreCommand } = recovery;
  const members = existsSync(memberConfigFile) ? readFileSync(memberConfigFile, "utf8") : "";
  const [, configured = "0"] = /^max_prepared_transactions = '(\d+)'/m.exec(members) ?? [];
  const baseFileIn = (directory: string) => quoteSetting(`${directory}/postgresql.conf`);
  return [
    // Data that was restored by hand has taken its base file along.
    isBesideData
      ? members
      : members.replace(baseFileIn(memberDataDirectory), () => baseFileIn(dataDirectory)),
    `max_prepared_transactions = ${Math.max(recovery.preparedMax, Number(configured))}`,
    `restore_command = ${quoteSetting(withAbsolutePath(restoreCommand ?? "", dataDirectory)).replaceAll("\n", "\\n")}\n`,
  ].join("\n");
}

/** With a relative `%p`, pgBackRest refuses to work anywhere but in the directory that its own configuration names. */
export function withAbsolutePath(command: string, dataDirectory: string): string {
  const place = `${dataDirectory.replaceAll("%", "%%")}/%p`;
  return withPath(command, place, (at) => /[\s"'=>]/.test(command[at - 1] ?? ""));
}
