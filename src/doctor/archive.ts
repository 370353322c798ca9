/**
 * Checks the cluster's commands for the WAL archive, as this host has recorded them. Only their text is
 * analysed, because running them would leave files in the live archive.
 */
import { ok, type Result } from "../base/result.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { isArchiveModeOn } from "../cluster/backup/archive-setting.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import {
  describeKeysInCommands,
  directoryOfPlainCopy,
  judgeArchiveCommand,
} from "../cluster/parameters/judge-commands.ts";
import type { Parameters } from "../cluster/parameters/parameters.ts";
import type { PostgresConfig } from "../config/config.ts";
import { readJson } from "../supervisor/json-file.ts";
import { statePaths } from "../supervisor/state-directory.ts";

const subject = "archive";
const doubtfulFinding = (detail: string, hint: string | null): HostFinding => ({
  subject,
  state: "doubtful",
  detail,
  hint,
});

/**
 * Reads the cluster's PostgreSQL parameters from the settings file that this host's supervisor has written.
 */
export function readRecordedParameters({ dataDir }: PostgresConfig): Result<Parameters, string> {
  const recorded = readJson(statePaths(dataDir).settingsFile);
  if (!recorded.ok) return recorded;
  return ok((recorded.value as { readonly settings?: ManagedSettings } | null)?.settings?.parameters ?? {});
}

export function examineArchive(postgres: PostgresConfig): readonly HostFinding[] {
  const recorded = readRecordedParameters(postgres);
  if (!recorded.ok) return [doubtfulFinding(`it is not known how WAL is archived: ${recorded.error}`, null)];
  const parameters = recorded.value;
  const { archive_command: command = "" } = parameters;
  const isArchiving = command !== "" && isArchiveModeOn(parameters);
  return [
    ...(isArchiving ? examineCommand(command) : []),
    ...describeKeysInCommands(Object.entries(parameters)).map((sentence) => doubtfulFinding(sentence, null)),
  ];
}

function examineCommand(command: string): readonly HostFinding[] {
  const { isDurable, keepsExistingFile: keepsOthers } = judgeArchiveCommand(command);
  if (isDurable === "yes" && keepsOthers === "yes")
    return [
      {
        subject,
        state: "good",
        detail: "archive_command syncs each file to disk, and never overwrites a different file",
        hint: null,
      },
    ];
  const directory = directoryOfPlainCopy(command);
  const remedy = `'guacamole backup set --archive-dir ${directory ?? "DIRECTORY"}' archives safely${directory === null ? "" : " to the same place"}.`;
  const problems = [
    ...(isDurable === "no"
      ? [
          "archive_command copies without fsync and an atomic rename: a power failure loses WAL that counts as archived, and a full disk leaves a partial file",
        ]
      : []),
    ...(keepsOthers === "no"
      ? [
          "archive_command seems to overwrite files: a second server with the same archive would replace WAL that backups need",
        ]
      : []),
  ];
  if (problems.length > 0) return problems.map((problem) => doubtfulFinding(problem, remedy));
  return [
    doubtfulFinding(
      "it is not known whether archive_command stores files durably, and whether it refuses to overwrite an existing file",
      /\bwal-g\b/.test(command)
        ? "WAL-G overwrites unless WALG_PREVENT_WAL_OVERWRITE=true is set."
        : "Test it on a spare archive, with two different files of the same name. guacamole does not test it on the live archive.",
    ),
  ];
}
