import { lstatSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import { formatLsn } from "../../base/lsn.ts";
import type { UpgradeReport } from "../../cluster/major-upgrade/major-upgrade.ts";
import { type ControlData, requireControlData } from "../../postgres/control-data.ts";
import { requireMovable } from "../../postgres/major-upgrade/carried-over-entries.ts";
import type { UpgradeRun } from "../../postgres/major-upgrade/pg-upgrade.ts";
import type { LocalServer } from "../../postgres/major-upgrade/survey-server.ts";
import { containerInstallAdvice } from "../../postgres/stock-image.ts";
import { isWithin, tablespacesOf } from "../../postgres/tablespaces.ts";
import type { Installation } from "../../postgres/versions.ts";
import type { JobProgramOptions } from "../../system/program.ts";
import type { InheritedWal } from "../backup/inherited-wal.ts";
import type { SupervisorComponents } from "../components.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { upgradePathsOf } from "./upgrade-paths.ts";

/**
 * The request and the supervisor's components with which each step of an upgrade works. A step that fails
 * throws an error with a message for the operator.
 */
export interface UpgradeJob extends SupervisorComponents {
  readonly request: SupervisorRequest<"begin-upgrade-step">;
  readonly inherited: InheritedWal;
  readonly signal: AbortSignal;
  readonly program: JobProgramOptions;
}

export type StepResult = Pick<UpgradeReport, "facts" | "made" | "notes">;

/** Returns the installation of the new major version. @throws {Error} if that version is not installed. */
export function newInstallationOf({ installation, request: { to } }: UpgradeJob): Installation {
  const found = installation.ofMajor(to);
  if (found.ok) return found.value;
  const imageRemedy = containerInstallAdvice(to);
  if (imageRemedy !== null) throw new Error(`PostgreSQL ${to} is not installed: ${imageRemedy}`);
  throw new Error(
    `PostgreSQL ${to} is not installed. It is looked for in /usr/lib/postgresql, /usr/pgsql-*, beside postgres.bin-dir and in guacamole's PATH`,
  );
}

/**
 * Returns the inputs of `pg_upgrade` for the member's own data.
 * @param copy the old and the new directory of a temporary copy, to be used instead.
 */
export function upgradeRunOf(job: UpgradeJob, copy?: readonly [old: string, made: string]): UpgradeRun {
  const { paths, installation, configuration, program } = job;
  const { newDirectory } = upgradePathsOf(paths);
  const sideOf = (programs: Installation, dataDirectory: string) => ({
    programs,
    dataDirectory,
    configuration: configuration.renderStandalone(programs.major, dataDirectory),
  });
  return {
    old: sideOf(installation, copy?.[0] ?? paths.dataDirectory),
    made: sideOf(newInstallationOf(job), copy?.[1] ?? newDirectory),
    workDirectory: paths.stateDirectory,
    onOutputLine: (text) => job.log.info("log.line", { source: "upgrade", text }),
    isCopy: copy !== undefined,
    program,
  };
}

/** Returns the connection details of the member's running server. */
export function serverOf({
  configuration,
  postmaster,
  installation,
  data,
  signal,
}: Pick<UpgradeJob, "configuration" | "postmaster" | "installation" | "data" | "signal">): LocalServer {
  const listenSettings = postmaster.place ?? configuration.effective;
  if (listenSettings === null || !data.isRunning) throw new Error("PostgreSQL is not running");
  const { socketDirectory, port } = listenSettings;
  const { binDirectory, major } = installation;
  return { binDirectory, major, socketDirectory, port, signal };
}

/**
 * Checks that no tablespace and no separate WAL directory is inside the data directory. The old data
 * directory is finally renamed and removed, together with anything that the new data would have inside it.
 */
export function requireTablespacesAndWalOutside(dataDirectory: string): void {
  const wal = join(dataDirectory, "pg_wal");
  const directories = [
    ...tablespacesOf(dataDirectory),
    ...(lstatSync(wal).isSymbolicLink() ? [realpathSync(wal)] : []),
  ];
  const inside = directories.find((directory) => isWithin(directory, dataDirectory));
  if (inside !== undefined)
    throw new Error(
      `${inside} is a tablespace or the WAL directory, and lies inside the data directory. Stop PostgreSQL with 'guacamole maintenance on NAME', move it out, and change its link`,
    );
}

/**
 * Checks that the data is shut down at the old primary's shutdown checkpoint. Two servers with that
 * checkpoint have replayed the same WAL.
 */
export async function requireShutDownAtCheckpoint({
  request,
  paths,
  installation,
  data,
}: UpgradeJob): Promise<ControlData> {
  data.requireStopped();
  data.requireTrusted("it is not upgraded");
  data.refuseUnexpectedData("it is not upgraded");
  requireTablespacesAndWalOutside(paths.dataDirectory);
  requireMovable(paths.dataDirectory);
  const control = await requireControlData(installation, paths.dataDirectory);
  const { state, checkpointLsn } = control;
  if (!state.startsWith("shut down") || checkpointLsn !== request.endLsn)
    throw new Error(
      `it did not shut down at the primary's last checkpoint: pg_control says '${state}' at ${formatLsn(checkpointLsn)}`,
    );
  // A server that was killed after that checkpoint leaves `postmaster.pid` behind. `pg_upgrade` would then
  // try to start the server without guacamole's socket directory.
  rmSync(join(paths.dataDirectory, "postmaster.pid"), { force: true });
  return control;
}
