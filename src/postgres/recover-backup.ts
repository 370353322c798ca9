/**
 * Recovers a copy of a base backup to a target, in a server of its own. That has the cluster's configuration, and reaches nothing that lives:
 * it only reads the archive. It ends with a promotion, so that PostgreSQL chooses a timeline that the archive does not have yet.
 */
import { chmodSync, closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { RestoreTarget } from "../cluster/restore.ts";
import { cleanAutoConf } from "./auto-conf.ts";
import { serverEnvironment } from "./program.ts";
import { quoteSetting } from "./render-config.ts";
import { withPath } from "./shell-path.ts";

export interface BackupRecovery {
  readonly binDirectory: string;
  /** A copy: it is changed. */
  readonly dataDirectory: string;
  /** For its configuration, its socket and its log. */
  readonly workDirectory: string;
  /** The configuration of the member's own server. It may be missing. */
  readonly memberConfigFile: string;
  readonly memberDataDirectory: string;
  /** The most prepared transactions that the WAL may have at a time, by the control files. */
  readonly preparedMax: number;
  /** The member's own data has the places of the tablespaces. */
  readonly isBesideData: boolean;
  /** Null: as `postgresql.auto.conf` of the backup says. */
  readonly target: RestoreTarget | null;
  /** Null: as above. */
  readonly restoreCommand: string | null;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const POLL_MS = 100;

/** Files of a server that ran, or was recovered, before. */
const LEFT_OVER = ["postmaster.pid", "postmaster.opts", "standby.signal", "promote"] as const;

export interface Recovered {
  /** Where recovery ended, in PostgreSQL's words. */
  readonly reached: string;
  /** The last WAL file that came from the archive. Null: none did. */
  readonly restoredWal: string | null;
}

/** The error says why it failed. */
export async function recoverBackup(recovery: BackupRecovery): Promise<Result<Recovered, string>> {
  const { binDirectory, dataDirectory, workDirectory, clock, signal } = recovery;
  for (const name of LEFT_OVER) rmSync(join(dataDirectory, name), { force: true });
  const recoverySignal = join(dataDirectory, "recovery.signal");
  // Somebody may have made it as root.
  rmSync(recoverySignal, { force: true });
  writeFileSync(recoverySignal, "");
  const configFile = join(workDirectory, "restore.conf");
  const hbaFile = join(workDirectory, "restore-hba.conf");
  const logFile = join(workDirectory, "restore.log");
  writeFileSync(hbaFile, "local all all reject\n", { mode: 0o600 });
  writeFileSync(configFile, renderSettings(recovery), { mode: 0o600 });
  if (recovery.restoreCommand !== null) cleanAutoConf(dataDirectory, new Set(["restore_command"]));
  // WAL names a tablespace by its path. Without the link to it, recovery ends before it writes there.
  const links = join(dataDirectory, "pg_tblspc");
  if (recovery.isBesideData) chmodSync(links, 0o500);
  rmSync(logFile, { force: true });
  const output = openSync(logFile, "a", 0o600);
  const server = Bun.spawn(
    [join(binDirectory, "postgres"), "-D", dataDirectory, ...commandLine(recovery, configFile, hbaFile)],
    {
      stdin: "ignore",
      stdout: output,
      stderr: output,
      cwd: dataDirectory,
      env: serverEnvironment(process.env, dataDirectory),
      detached: true,
    },
  );
  closeSync(output);
  try {
    while (existsSync(recoverySignal) || !isReady(dataDirectory)) {
      if (signal.aborted) return err("it was cancelled");
      if (server.exitCode !== null || server.signalCode !== null) return err(whyEnded(logFile));
      await clock.sleep(POLL_MS);
    }
    server.kill("SIGINT");
    const exitCode = await server.exited;
    if (exitCode !== 0) return err(whyEnded(logFile));
    const log = readFileSync(logFile, "utf8");
    const restored = [...log.matchAll(/LOG: {2}restored log file "([0-9A-F]{24})"/g)].map(
      ([, wal = ""]) => wal,
    );
    return ok({ reached: reachedIn(log), restoredWal: restored.sort().at(-1) ?? null });
  } finally {
    if (server.exitCode === null) {
      server.kill("SIGQUIT");
      await server.exited;
    }
    for (const file of [configFile, hbaFile]) rmSync(file, { force: true });
    if (recovery.isBesideData && existsSync(links)) chmodSync(links, 0o700);
  }
}

/** All that differs from the cluster's configuration. No file can say otherwise, but every user of the host can read it. */
function commandLine(recovery: BackupRecovery, configFile: string, hbaFile: string): readonly string[] {
  const { dataDirectory, workDirectory, target } = recovery;
  const settings = {
    data_directory: dataDirectory,
    config_file: configFile,
    external_pid_file: join(workDirectory, "restore.pid"),
    // Nobody reaches it.
    hba_file: hbaFile,
    ident_file: "/dev/null",
    listen_addresses: "",
    unix_socket_directories: workDirectory,
    ssl: "off",
    hot_standby: "off",
    // It reaches nobody: subscriptions and the jobs of extensions are background workers.
    max_worker_processes: "0",
    autovacuum: "off",
    primary_conninfo: "",
    archive_mode: "off",
    archive_cleanup_command: "",
    recovery_end_command: "",
    // The member's own server has the memory.
    shared_buffers: "128MB",
    huge_pages: "off",
    // Its log is read.
    logging_collector: "off",
    log_destination: "stderr",
    log_min_messages: "warning",
    log_error_verbosity: "default",
    lc_messages: "C",
    log_timezone: "UTC",
    timezone: "UTC",
    wal_log_hints: "on",
    recovery_min_apply_delay: "0",
    recovery_target_action: "promote",
    ...(target === null ? {} : targetSettings(target)),
  };
  return Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`]);
}

function targetSettings({ kind, value }: RestoreTarget): Readonly<Record<string, string>> {
  const targets = ["recovery_target", "lsn", "name", "time", "xid"].map((name) =>
    name === "recovery_target" ? name : `recovery_target_${name}`,
  );
  const wanted = kind === "latest" ? null : `recovery_target_${kind}`;
  return {
    recovery_target_timeline: "latest",
    recovery_target_inclusive: "on",
    ...Object.fromEntries(targets.filter((name) => name !== wanted).map((name) => [name, ""])),
    // Last: PostgreSQL refuses to unset a target while another is set.
    ...(wanted === null ? {} : { [wanted]: value }),
  };
}

/** The command may have a key in it, so it is no argument. */
function renderSettings(recovery: BackupRecovery): string {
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
    `restore_command = ${quoteSetting(absolute(restoreCommand ?? "", dataDirectory))}\n`,
  ].join("\n");
}

/** With a relative `%p`, pgBackRest refuses to work anywhere but in the directory that its own configuration names. */
function absolute(command: string, dataDirectory: string): string {
  const place = `${dataDirectory.replaceAll("%", "%%")}/%p`;
  return withPath(command, place, (at) => /[\s"'=>]/.test(command[at - 1] ?? ""));
}

/** The eighth line of the file says so. */
function isReady(dataDirectory: string): boolean {
  const file = join(dataDirectory, "postmaster.pid");
  if (!existsSync(file)) return false;
  return readFileSync(file, "utf8").split("\n")[7]?.trim() === "ready";
}

/** The last words about the end of recovery in a server's log. */
export function reachedIn(log: string): string {
  const said = [...log.matchAll(/LOG: {2}(recovery stopping .*|last completed transaction was .*)/g)];
  return said.map(([, words = ""]) => words).join("; ") || "the end of the archived WAL";
}

function whyEnded(logFile: string): string {
  const lines = readFileSync(logFile, "utf8").trimEnd().split("\n");
  const fatal = lines.findLast((line) => /(?:FATAL|PANIC): {2}/.test(line));
  if (fatal?.includes('could not create symbolic link "pg_tblspc/') === true)
    return "a tablespace was created after the backup. It would be shared with the present data, so recovery has stopped before it. Choose an earlier target";
  const why = (fatal ?? lines.at(-1) ?? "").replace(/^.*?(?:FATAL|PANIC): {2}/, "");
  // The words of `restore_command` may have a key in them.
  return `${why} (${logFile} has what restore_command said)`;
}
