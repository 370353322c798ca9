import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ClusterId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { InitdbOptions } from "../cluster/state.ts";
import { renameDurably, writeDurably } from "../disk/durable-file.ts";
import { type JobProgram, type ProgramFailure, runProgram } from "../system/program.ts";
import { ensureStandbySignal, markDataDirectory } from "./data-directory.ts";
import { withoutOwnedSettings } from "./parameters/auto-conf.ts";
import { quoteSetting } from "./parameters/render-config.ts";

export interface InitdbRun {
  readonly binDirectory: string;
  /** Missing or empty, which the caller has checked. */
  readonly dataDirectory: string;
  readonly clusterId: ClusterId;
  readonly options: InitdbOptions;
  readonly program: JobProgram;
}

/** The directory of an incomplete initdb. */
export function initdbWorkDirectory(dataDirectory: string): string {
  return `${dataDirectory}.initdb-tmp`;
}

/**
 * Creates a new PostgreSQL beside `dataDirectory`, marks it as guacamole's, and renames it when it is complete. So a crash in between
 * leaves nothing that looks like data.
 */
export async function runInitdb(run: InitdbRun): Promise<Result<void, ProgramFailure>> {
  const work = initdbWorkDirectory(run.dataDirectory);
  rmSync(work, { recursive: true, force: true });
  const made = await runProgram({
    command: [
      join(run.binDirectory, "initdb"),
      `--pgdata=${work}`,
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
  const lowered = made.ok ? await recordLowLimits(run, work) : made;
  if (!lowered.ok) {
    rmSync(work, { recursive: true, force: true });
    return err(lowered.error);
  }
  adjustBaseFile(work, run.options);
  markDataDirectory(work, run.clusterId);
  ensureStandbySignal(work);
  renameDurably(work, run.dataDirectory);
  return ok(undefined);
}

/**
 * The first start is that of a standby, which cannot have lower limits than the control file has from initdb's own run. After a run with
 * next to none, whatever the spec says is in force at once.
 */
function recordLowLimits({ binDirectory, program }: InitdbRun, dataDirectory: string) {
  const limits = [
    "max_connections=4",
    "max_locks_per_transaction=10",
    "max_wal_senders=0",
    "max_worker_processes=0",
  ];
  const settings = limits.flatMap((each) => ["-c", each]);
  return runProgram({
    command: [join(binDirectory, "postgres"), "--single", "-D", dataDirectory, ...settings, "postgres"],
    ...program,
  });
}

/**
 * initdb measures the sizes in WAL files, so smaller files would cause more checkpoints; these are its values for 16 MB. Red Hat's packages
 * turn the collector on, which takes PostgreSQL's messages out of `postgresql.log`.
 */
const DEFAULTS = { max_wal_size: "1GB", min_wal_size: "80MB", logging_collector: "off" } as const;
/** PostgreSQL does not start with a `min_wal_size` of less than two files, so with larger ones initdb's sizes stay. */
export const SEGMENT_MB_MAX = 32;

const TUNED =
  "# Suggested for the hardware at initialization. The spec overrides them: 'guacamole config show'.";

function adjustBaseFile(dataDirectory: string, { walSegmentMb = 16, parameters = {} }: InitdbOptions): void {
  const { logging_collector } = DEFAULTS;
  const file = join(dataDirectory, "postgresql.conf");
  const text = Object.entries(walSegmentMb > SEGMENT_MB_MAX ? { logging_collector } : DEFAULTS).reduce(
    (so, [name, size]) => so.replace(new RegExp(`^${name} = \\S+`, "m"), `${name} = ${size}`),
    readFileSync(file, "utf8"),
  );
  const lines = Object.entries(parameters).map(([name, value]) => `${name} = ${quoteSetting(value)}\n`);
  const others = withoutOwnedSettings(text, new Set(Object.keys(parameters)));
  writeDurably(file, lines.length === 0 ? text : `${others}\n${TUNED}\n${lines.join("")}`);
}
