/**
 * Finds another HA manager that starts, stops or promotes the PostgreSQL of a data directory. Such a program
 * would work against guacamole.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn, readProcess } from "../../system/own-processes.ts";
import { ifAccessible } from "../former-service/foreign-files.ts";
import {
  managerCommandOf,
  mayManageDataDirectory,
  type ProcessContext,
} from "../former-service/manager-command.ts";
import { readPidFile } from "../postmaster.ts";

/**
 * Describes data that has no cluster's marker file: whether a server runs on it, in which role, and which
 * other program manages it.
 */
export function inspectExistingData(dataDirectory: string, systemIdentifier: string): ExistingData {
  const directory = directoryId(dataDirectory);
  const pidFile = readPidFile(dataDirectory);
  const isRunning = directory !== null && pidFile !== null && postgresIn(directory, pidFile.pid) !== null;
  const role = isStandby(dataDirectory) ? "standby" : "primary";
  return {
    systemIdentifier,
    serves: isRunning ? role : null,
    manager: findOtherHaManager(dataDirectory),
  };
}

/**
 * Returns the running HA manager that may manage this data directory, such as `patroni (process 123)`.
 * Returns null if none is found.
 */
export function findOtherHaManager(dataDirectory: string): string | null {
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const command = managerCommandOf(readProcess(Number(pid), "cmdline")?.split("\0") ?? []);
    if (command !== null && mayManageDataDirectory(command, processContextOf(pid), dataDirectory))
      return `${command.manager} (process ${pid})`;
  }
  return null;
}

/**
 * Reads the environment and the working directory of a process. Both are null for another user's process, of
 * which only the command line is visible.
 */
function processContextOf(pid: string): ProcessContext {
  const variables = ifAccessible(() => readFileSync(`/proc/${pid}/environ`, "utf8"))?.split("\0");
  const pairs = variables?.map(
    (each) => [each.split("=", 1)[0] ?? "", each.slice(each.indexOf("=") + 1)] as const,
  );
  const directory = ifAccessible(() => readlinkSync(`/proc/${pid}/cwd`));
  return {
    environment: pairs === undefined ? null : new Map(pairs),
    directory,
    root: directory === null ? "/" : `/proc/${pid}/root`,
    isRunning: true,
  };
}

/**
 * Returns the systemd service in which a process runs, from its control group. Returns null if there is none,
 * or if the process has exited.
 */
export function systemdServiceOf(pid: number): string | null {
  const cgroups = ifAccessible(() => readFileSync(`/proc/${pid}/cgroup`, "utf8")) ?? "";
  return /\/([^/\n]+\.service)(?:\/|$)/m.exec(cgroups)?.[1] ?? null;
}
