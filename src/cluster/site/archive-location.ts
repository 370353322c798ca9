/** Works out where an `archive_command` stores WAL, as far as the command's text shows. */
import { directoryInCommand, pgbackrestInCommand } from "../backup/archive-setting.ts";
import type { PgBackRest } from "../backup/backup-tool.ts";
import { directoryOfPlainCopy } from "../parameters/judge-commands.ts";

/**
 * The location of a WAL archive. `isManaged` is true if `guacamole wal archive` writes the directory. A
 * pgBackRest stanza's `repository` is null, because WAL goes into all repositories.
 */
export type ArchiveLocation =
  { readonly kind: "directory"; readonly directory: string; readonly isManaged: boolean } | PgBackRest;

/**
 * A placeholder for the archive command of a server that has an `archive_library`. It reveals neither a
 * location nor a program.
 */
export const ARCHIVE_LIBRARY_PLACEHOLDER = "(archive_library)";

/**
 * Matches a word in which the shell and PostgreSQL substitute nothing, except for the WAL file's path (`%p`).
 */
const PLAIN_WORD = /^(?:[\w./=-]+|'[^'%]*'|--config='[^'%]*'|%p|"%p")$/;

/**
 * Returns where the command stores WAL. Returns null for a user's own command, which cannot be tested without
 * archiving a file.
 */
export function archiveLocationOf(command: string): ArchiveLocation | null {
  const managedDirectory = directoryInCommand(command);
  const directory = managedDirectory ?? directoryOfPlainCopy(command);
  if (directory !== null) return { kind: "directory", directory, isManaged: managedDirectory !== null };
  const generatedStanza = pgbackrestInCommand(command);
  if (generatedStanza !== null) return generatedStanza;
  const quotedWords = command.match(/(?:[^\s']|'[^']*')+/g) ?? [];
  if (!quotedWords.every((word) => PLAIN_WORD.test(word))) return null;
  const [program = "", ...words] = quotedWords.map((word) => word.replaceAll("'", ""));
  const option = (name: string) => words.find((word) => word.startsWith(name))?.slice(name.length);
  const [stanza, configFile = null] = [option("--stanza="), option("--config=")];
  // Only a plain `archive-push` is recognized, because any other option may name another repository, and a
  // wrapper may do anything.
  const otherWords = words.filter((word) => !/^--(?:stanza|config)=|%p/.test(word));
  if (stanza === undefined || otherWords.join() !== "archive-push" || program.includes("=")) return null;
  return { kind: "pgbackrest", program, stanza, configFile, repository: null };
}

/**
 * Returns the program with which a command starts. Returns null if the command starts with anything else,
 * such as a variable assignment that may contain a key.
 */
export function firstProgramOf(command: string): string | null {
  return /^\s*([\w./][\w./-]*)(?:\s|$)/.exec(command)?.[1] ?? null;
}
