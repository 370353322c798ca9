import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ClusterId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import { clientKeepalives } from "../cluster/parameters/client-keepalives.ts";
import type { InitdbOptions } from "../cluster/state.ts";
import { renameDurably, writeDurably } from "../disk/durable-file.ts";
import { type JobProgramOptions, type ProgramFailure, runProgram } from "../system/program.ts";
import { ensureStandbySignal, markDataDirectory } from "./data-directory.ts";
import { markAccessFilesAsUnread } from "./hba/unread-files.ts";
import { withoutOwnedSettings } from "./parameters/auto-conf.ts";
import { quoteSetting } from "./parameters/render-config.ts";

export interface InitdbRun {
  readonly binDirectory: string;
  /** The data directory to create. The caller has checked that it is missing or empty. */
  readonly dataDirectory: string;
  /** The separate WAL directory to create, which must not exist. Null for WAL inside the data directory. */
  readonly walDirectory: string | null;
  readonly clusterId: ClusterId;
  readonly options: InitdbOptions;
  readonly program: JobProgramOptions;
}

/** Returns the temporary directory that holds the new data until initdb is complete. */
export function initdbWorkDirectory(dataDirectory: string): string {
  return `${dataDirectory}.initdb-tmp`;
}

/**
 * Runs initdb in a directory beside `dataDirectory`, writes guacamole's marker file, and renames the
 * directory when it is complete. So a crash in between leaves nothing that looks like data.
 */
export async function runInitdb(run: InitdbRun): Promise<Result<void, ProgramFailure>> {
  const workDirectory = initdbWorkDirectory(run.dataDirectory);
  rmSync(workDirectory, { recursive: true, force: true });
  const initdbResult = await runProgram({
    command: [
      join(run.binDirectory, "initdb"),
      `--pgdata=${workDirectory}`,
      ...(run.walDirectory === null ? [] : [`--waldir=${run.walDirectory}`]),
      "--data-checksums",
      "--username=postgres",
      "--auth-local=peer",
      "--auth-host=scram-sha-256",
      `--encoding=${run.options.encoding}`,
      `--locale=${run.options.locale}`,
      ...(run.options.walSegmentMb === undefined ? [] : [`--wal-segsize=${run.options.walSegmentMb}`]),
      "--no-instructions",
    ],
    ...run.program,
  });
  const result = initdbResult.ok ? await prepareNewData(run, workDirectory) : initdbResult;
  if (!result.ok) {
    if (run.walDirectory !== null) rmSync(run.walDirectory, { recursive: true, force: true });
    rmSync(workDirectory, { recursive: true, force: true });
    return err(result.error);
  }
  adjustPostgresqlConf(workDirectory, run.options);
  markAccessFilesAsUnread(workDirectory);
  markDataDirectory(workDirectory, run.clusterId);
  ensureStandbySignal(workDirectory);
  renameDurably(workDirectory, run.dataDirectory);
  return ok(undefined);
}

/**
 * Runs a single-user server with minimal limits, so that the control file records them. The first real start
 * is as a standby, whose limits cannot be lower than those in the control file. Without this run, initdb's
 * own values would be there, and lower values in the spec could not take effect at the first start.
 *
 * The same run closes `template1`. Otherwise any role could leave objects there for every later database, or
 * block `CREATE DATABASE` with a session.
 */
function prepareNewData({ binDirectory, program }: InitdbRun, dataDirectory: string) {
  const limits = [
    "max_connections=4",
    "max_locks_per_transaction=10",
    "max_wal_senders=0",
    "max_worker_processes=0",
  ];
  const settings = [...limits, "exit_on_error=on"].flatMap((each) => ["-c", each]);
  return runProgram({
    command: [join(binDirectory, "postgres"), "--single", "-D", dataDirectory, ...settings, "postgres"],
    input: "REVOKE CONNECT ON DATABASE template1 FROM PUBLIC\n",
    ...program,
  });
}

/**
 * The values that replace initdb's in `postgresql.conf`. initdb computes the WAL sizes as a number of
 * segments, so smaller segments would cause more checkpoints; the sizes here are initdb's for segments of 16
 * MB. Red Hat's packages turn the logging collector on, which diverts PostgreSQL's messages from
 * `postgresql.log`.
 */
const INITDB_CONF_OVERRIDES = {
  max_wal_size: "1GB",
  min_wal_size: "80MB",
  logging_collector: "off",
} as const;
/**
 * The largest WAL segment size for which the WAL sizes in `INITDB_CONF_OVERRIDES` are used. With larger segments initdb's
 * sizes stay, because PostgreSQL does not start with a `min_wal_size` of less than two segments.
 */
const WAL_SIZE_OVERRIDE_SEGMENT_MB_MAX = 32;

/**
 * Returns the WAL size settings for large segments, with which PostgreSQL does not start on its built-in
 * sizes. The values are those that `initdb` writes.
 */
export function walSizesFor(segmentMb: number): string {
  return segmentMb > WAL_SIZE_OVERRIDE_SEGMENT_MB_MAX
    ? `min_wal_size = ${5 * segmentMb}MB\nmax_wal_size = ${64 * segmentMb}MB\n`
    : "";
}

/** The lines of a new cluster's `postgresql.conf` with which PostgreSQL probes its clients. */
export const KEEPALIVE_LINES = [
  "# PostgreSQL ends the session of a client that has answered no probe for two minutes.\n",
  ...Object.entries(clientKeepalives()).map(([name, value]) => `${name} = ${value}\n`),
].join("");

const TUNED_PARAMETERS_HEADING =
  "# Suggested for the hardware at initialization. The spec overrides them: 'guacamole config show'.";

/**
 * Edits the `postgresql.conf` that initdb has written: applies `INITDB_CONF_OVERRIDES`, and appends the keepalives
 * and the parameters that were suggested for the hardware.
 */
function adjustPostgresqlConf(
  dataDirectory: string,
  { walSegmentMb = 16, parameters = {} }: InitdbOptions,
): void {
  const { logging_collector } = INITDB_CONF_OVERRIDES;
  const file = join(dataDirectory, "postgresql.conf");
  const text = Object.entries(
    walSegmentMb > WAL_SIZE_OVERRIDE_SEGMENT_MB_MAX ? { logging_collector } : INITDB_CONF_OVERRIDES,
  ).reduce(
    (textSoFar, [name, value]) => textSoFar.replace(new RegExp(`^${name} = \\S+`, "m"), `${name} = ${value}`),
    `${readFileSync(file, "utf8")}\n${KEEPALIVE_LINES}`,
  );
  const lines = Object.entries(parameters).map(([name, value]) => `${name} = ${quoteSetting(value)}\n`);
  const textWithoutTuned = withoutOwnedSettings(text, new Set(Object.keys(parameters)));
  writeDurably(
    file,
    lines.length === 0 ? text : `${textWithoutTuned}\n${TUNED_PARAMETERS_HEADING}\n${lines.join("")}`,
  );
}
