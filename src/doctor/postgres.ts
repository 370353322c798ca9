/** Checks PostgreSQL's programs, its data directory and the watchdog device for `guacamole doctor`. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import type { Result } from "../base/result.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { OCCUPIED_DIRECTORY_REMEDY } from "../cluster/adopt/occupied-directory.ts";
import { UNTESTED_HINT, whyUntested } from "../cluster/members/tested-majors.ts";
import type { PostgresConfig, WatchdogConfig } from "../config/config.ts";
import { mountPointsUnder } from "../disk/mount-point.ts";
import { inspectDataDirectory } from "../postgres/data-directory.ts";
import type { Installation } from "../postgres/versions.ts";
import { nearestExisting } from "../supervisor/parameters/machine.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { allPostgresIn, directoryId } from "../system/own-processes.ts";
import { whyNotWritable } from "../system/write-access.ts";

export function examinePrograms(installation: Result<Installation, string>): HostFinding {
  const subject = "PostgreSQL";
  if (!installation.ok) return { subject, state: "wrong", detail: installation.error, hint: null };
  const { version, major, binDirectory } = installation.value;
  const detail = `${version} in ${binDirectory}`;
  const untested = whyUntested(major);
  if (untested === null) return { subject, state: "good", detail, hint: null };
  return { subject, state: "doubtful", detail: `${detail}: ${untested}`, hint: UNTESTED_HINT };
}

/**
 * Checks the contents of the data directory, and whether PostgreSQL's system user may create or replace that
 * directory.
 */
export function examineData(
  { dataDir, user }: PostgresConfig,
  installation: Result<Installation, string>,
): HostFinding {
  const subject = "PostgreSQL's data";
  const { stateDirectory, dataDirectory } = statePaths(dataDir);
  const parent = nearestExisting(dirname(stateDirectory));
  // A member that runs as root creates a missing parent directory for PostgreSQL's system user, so the
  // nearest existing ancestor need not be writable.
  const willRootCreateParent = process.getuid?.() === 0 && parent !== dirname(stateDirectory);
  // If the data directory is a symbolic link, a clone replaces its target, so the target's parent must be
  // writable, too.
  const targetParent = dataDirectory === dataDir ? null : dirname(dataDirectory);
  const problem =
    whyNotWritable(willRootCreateParent ? null : parent, user) ?? whyNotWritable(targetParent, user);
  if (problem !== null) {
    const hint = `guacamole keeps its files next to ${dataDir}, so that cannot be a mount point: use a directory inside it.`;
    return { subject, state: "wrong", detail: problem, hint };
  }
  const contents = inspectDataDirectory(dataDir, installation.ok ? installation.value.major : 0);
  const directory = directoryId(dataDir);
  const [runningServer] = directory === null ? [] : allPostgresIn(directory);
  // Without PostgreSQL's programs the expected major version is unknown, so the data is not judged.
  // `examinePrograms` reports the missing programs.
  if (contents.kind === "foreign" && installation.ok) {
    // The programs of the data's major version are missing. Nothing is wrong with the data itself.
    if (contents.isOfOtherMajor === true)
      return { subject, state: "wrong", detail: contents.detail, hint: null };
    if (runningServer === undefined)
      return {
        subject,
        state: "wrong",
        detail: contents.detail,
        hint: `It is left as it is. ${OCCUPIED_DIRECTORY_REMEDY}.`,
      };
    const detail = `${contents.detail}; its server runs (process ${runningServer.pid})`;
    const hint =
      "To make it the first primary of a new cluster, use 'guacamole adopt'. If this host is to get a clone, stop that server and move the directory away (mv), or set postgres.data-dir to another directory.";
    return { subject, state: "doubtful", detail, hint };
  }
  if (contents.kind === "absent" && existsSync(statePaths(dataDir).promisesFile)) {
    const detail = `${dataDir} is missing or empty, although guacamole has used it before`;
    const hint = "If its volume is not mounted, mount it. Otherwise 'guacamole status' says what to do.";
    return { subject, state: "doubtful", detail, hint };
  }
  const [mountPoint] = contents.kind === "ours" ? mountPointsUnder(dataDirectory) : [];
  if (mountPoint !== undefined) {
    const detail = `${mountPoint} is a mount point, so this member cannot be cloned again`;
    const hint =
      "Stop PostgreSQL with 'guacamole maintenance on NAME', mount that disk elsewhere, and put a symbolic link to a directory on it in this place.";
    return { subject, state: "doubtful", detail, hint };
  }
  const detail =
    contents.kind === "absent" ? `${dataDir} will be created` : `${dataDir} belongs to a guacamole cluster`;
  return { subject, state: "good", detail, hint: null };
}

/**
 * Checks whether the user may write to the watchdog device. The device is never opened, because that would
 * start its countdown.
 */
export function examineWatchdog({ mode, device }: WatchdogConfig, user: string): readonly HostFinding[] {
  if (mode === "off") return [];
  const subject = "watchdog";
  const isPresent = existsSync(device);
  const problem = isPresent ? whyNotWritable(device, user) : `${device} does not exist`;
  if (problem === null) return [{ subject, state: "good", detail: device, hint: null }];
  const hint = isPresent
    ? "A udev rule can give it to that user."
    : "'modprobe softdog' creates one if the hardware has none.";
  return [{ subject, state: mode === "required" ? "wrong" : "doubtful", detail: problem, hint }];
}
