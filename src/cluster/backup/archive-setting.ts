/**
 * Treats WAL archiving as one setting: a directory or a pgBackRest stanza. The setting is not stored. It is
 * expanded into `archive_command` and `restore_command`, and is recognized again in these two parameters.
 */

import type { Parameters } from "../parameters/parameters.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { BackupTool, ConfiguredBackupTool, PgBackRest } from "./backup-tool.ts";

export type ArchiveSetting = { readonly directory: string } | { readonly stanza: string };

export type ArchiveCommands = {
  readonly archive_command: string;
  readonly restore_command: string;
};

/** The program and the configuration file with which the hosts run pgBackRest. */
export type PgBackRestInvocation = Pick<PgBackRest, "program" | "configFile">;

export const DEFAULT_PGBACKREST_INVOCATION: PgBackRestInvocation = {
  program: "pgbackrest",
  configFile: null,
};

/**
 * Matches the subdirectory that a major upgrade appends to the archive directory. The subdirectory is not
 * part of the setting, so users' spec files stay the same across an upgrade.
 */
const MAJOR_SUBDIRECTORY = /\/major-\d+(?:\.\d+)?$/;
/** A pattern for one shell word, as `quoteForWalCommand` writes it. */
const SHELL_WORD = String.raw`(?:[\w./=-]+|(?:'[^']*'|\\')+)`;
const DIRECTORY_COMMAND = new RegExp(
  `^guacamole wal (?:archive %p (${SHELL_WORD})|fetch (${SHELL_WORD}) %f %p)$`,
);
const STANZA_COMMAND_PREFIX = new RegExp(
  `^(${SHELL_WORD})(?: --config=(${SHELL_WORD}))? --stanza=([\\w.-]+) `,
);

/**
 * Returns the commands that archive WAL into a directory and fetch it from there. They name `guacamole`
 * without a path, because the supervisor puts its own executable first in `PATH`, wherever that executable is
 * on its host.
 */
export function directoryArchiveCommands(directory: string): ArchiveCommands {
  return {
    archive_command: `guacamole wal archive %p ${quoteForWalCommand(directory)}`,
    restore_command: `guacamole wal fetch ${quoteForWalCommand(directory)} %f %p`,
  };
}

/**
 * Returns the commands that archive WAL into a pgBackRest stanza and fetch it from there. Both commands run
 * in a data directory, on any host or in any copy, and pass that directory to pgBackRest. So pgBackRest's
 * configuration file need not name one.
 */
export function stanzaArchiveCommands(
  stanza: string,
  { program, configFile }: PgBackRestInvocation,
): ArchiveCommands {
  const call = `${quoteForWalCommand(program)}${configFile === null ? "" : ` --config=${quoteForWalCommand(configFile)}`} --stanza=${stanza} --pg1-path="$PWD"`;
  return { archive_command: `${call} archive-push "%p"`, restore_command: `${call} archive-get "%f" "%p"` };
}

/**
 * Recognizes the archive setting in the spec's parameters.
 * @returns null if the cluster does not archive, or archives with commands that a user wrote.
 */
export function archiveSettingOf(spec: ClusterSpec): ArchiveSetting | null {
  const clusterParameters = spec.postgres?.parameters?.cluster ?? {};
  if (!isArchiveModeOn(clusterParameters)) return null;
  const directory = archiveDirectoryOf(spec);
  if (directory !== null) return { directory: withoutMajorSubdirectory(directory) };
  const tool = pgbackrestInSpec(spec);
  return tool !== null && hasCommands(clusterParameters, stanzaArchiveCommands(tool.stanza, tool))
    ? { stanza: tool.stanza }
    : null;
}

/**
 * Extracts the pgBackRest program, configuration file and stanza from one of the two `stanzaArchiveCommands`.
 * @returns null for any other command.
 */
export function pgbackrestInCommand(command: string): PgBackRest | null {
  const [, program = "", configFile, stanza] = STANZA_COMMAND_PREFIX.exec(command) ?? [];
  if (stanza === undefined) return null;
  const call = {
    program: unquoteWalCommandWord(program),
    configFile: configFile === undefined ? null : unquoteWalCommandWord(configFile),
  };
  const isGeneratedCommand = Object.values(stanzaArchiveCommands(stanza, call)).includes(command);
  return isGeneratedCommand ? { kind: "pgbackrest", ...call, stanza, repository: null } : null;
}

/**
 * Returns the pgBackRest settings in the cluster's `archive_command`, as `pgbackrestInCommand` does. The result
 * ignores `archive_mode`, because the stanza's backups remain when archiving is turned off.
 */
export function pgbackrestInSpec({ postgres }: ClusterSpec): PgBackRest | null {
  return pgbackrestInCommand(postgres?.parameters?.cluster?.["archive_command"] ?? "");
}

/**
 * Returns the archive directory that holds the WAL of the current major version.
 * @returns null if the spec's commands are not the `directoryArchiveCommands` of one directory.
 */
export function archiveDirectoryOf({ postgres }: ClusterSpec): string | null {
  const clusterParameters = postgres?.parameters?.cluster ?? {};
  const directory = directoryInCommand(clusterParameters["restore_command"] ?? "");
  return directory !== null && hasCommands(clusterParameters, directoryArchiveCommands(directory))
    ? directory
    : null;
}

/** Extracts the directory from one of the two `directoryArchiveCommands`. @returns null for any other command. */
export function directoryInCommand(command: string): string | null {
  const [, archiveTarget, fetchSource] = DIRECTORY_COMMAND.exec(command) ?? [];
  const quotedDirectory = archiveTarget ?? fetchSource;
  return quotedDirectory?.match(/^'?\//) ? unquoteWalCommandWord(quotedDirectory) : null;
}

/**
 * Returns the host's backup tool, with the archive directory that `command` writes or reads as its WAL
 * directory. `wal-dir` in the host's file applies only to commands other than the `directoryArchiveCommands`.
 */
export function withWalDirectoryFromCommand<Tool extends BackupTool | null>(
  tool: Tool,
  command: string,
): Tool {
  const walDirectory = directoryInCommand(command);
  return tool?.kind === "pg_basebackup" && walDirectory !== null ? { ...tool, walDirectory } : tool;
}

/**
 * Returns the host's backup tool, completed with the stanza or archive directory from the cluster's
 * `archive_command`.
 * @returns null if this host takes no backups.
 */
export function backupToolInUse(
  tool: ConfiguredBackupTool | null,
  { postgres }: ClusterSpec,
): BackupTool | null {
  return backupToolForCommand(tool, postgres?.parameters?.cluster?.["archive_command"] ?? "");
}

/**
 * Works like `backupToolInUse`, for a given `archive_command`. A host that names no tool uses the pgBackRest of
 * that command, because PostgreSQL runs that program on the host anyway.
 */
export function backupToolForCommand(
  tool: ConfiguredBackupTool | null,
  archiveCommand: string,
): BackupTool | null {
  if (tool === null) return pgbackrestInCommand(archiveCommand);
  if (tool.kind === "pg_basebackup") return withWalDirectoryFromCommand(tool, archiveCommand);
  const stanza = tool.stanza ?? pgbackrestInCommand(archiveCommand)?.stanza;
  return stanza === undefined ? null : { ...tool, stanza };
}

/**
 * Returns the archive directory for a new major version, which lies inside the directory of the setting.
 * @param attempt the number of the upgrade attempt, from 1. Each attempt needs a new directory, because an
 * upgrade that was rolled back has left WAL in the previous one.
 */
export function directoryOfMajor(currentDirectory: string, major: number, attempt: number): string {
  return `${withoutMajorSubdirectory(currentDirectory)}/major-${major}${attempt === 1 ? "" : `.${attempt}`}`;
}

/**
 * Returns the directory of the setting, by removing the subdirectory of a major version from an archive
 * directory.
 */
export function withoutMajorSubdirectory(directory: string): string {
  return directory.replace(MAJOR_SUBDIRECTORY, "") || directory;
}

/** Checks whether `archive_mode` is `on` or `always`. PostgreSQL accepts several spellings of `off`. */
export function isArchiveModeOn({ archive_mode: mode = "off" }: Parameters): boolean {
  return !/^(off|false|no|0)$/i.test(mode);
}

function hasCommands(parameters: Parameters, commands: ArchiveCommands): boolean {
  return Object.entries(commands).every(([name, command]) => parameters[name] === command);
}

/**
 * Quotes a text for the shell, and escapes `%` for PostgreSQL, which expands its placeholders first. The
 * result never contains `%p`, which other code would mistake for a placeholder.
 */
export function quoteForWalCommand(text: string): string {
  if (/^[\w./=-]+$/.test(text)) return text;
  return `'${text.replaceAll("'", "'\\''").replaceAll("%", "%%''")}'`;
}

function unquoteWalCommandWord(word: string): string {
  return word.replace(/'([^']*)'|\\'/g, (_all, inside?: string) => inside?.replaceAll("%%", "%") ?? "'");
}
