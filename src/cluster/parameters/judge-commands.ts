/**
 * Judges the safety of `archive_command` and `restore_command` by their text. No message quotes a command,
 * because a command may contain a key.
 */

/** Whether a command has a property. It is `unknown` if the command's text does not show that. */
export type CommandVerdict = "yes" | "no" | "unknown";

export interface JudgedCommand {
  /**
   * Whether the archived file is complete on disk before it gets its final name, and before the command
   * exits.
   */
  readonly isDurable: CommandVerdict;
  /** Whether the command refrains from overwriting an archived file of the same name with other contents. */
  readonly keepsExistingFile: CommandVerdict;
}

/**
 * Returns a pattern that matches one of these programs as a word of a shell command, with or without its
 * directory.
 */
const programPattern = (names: string) => new RegExp(String.raw`(?:^|[\s;&|(/'"])(?:${names})['"]?\s`);

const SAFE_ARCHIVE_TOOL = /\bguacamole wal archive |pgbackrest\b.*\sarchive-push\s/;
const COPY_PROGRAM = programPattern("cp|scp|cat|gzip|bzip2|xz|lz4|zstd|install");
/**
 * Matches the clients of remote storage. With these programs, the command's text does not show how the file
 * is stored.
 */
const REMOTE_STORAGE_PROGRAM = programPattern(
  "aws|gsutil|gcloud|az|azcopy|mc|rclone|s3cmd|s5cmd|curl|wal-g|wal-e",
);
const SYNC_PROGRAM = programPattern("sync");
const RENAME_PROGRAM = programPattern("mv|ln");
/** Matches the usual methods with which a command avoids overwriting an existing file. */
const OVERWRITE_GUARD =
  /(?:\btest|\[)\s+(?:!\s+)?-[efs]\s|\b(?:cmp|diff|ln)\s|\s(?:-n|--no-clobber|--update=none\S*)\s|noclobber|set -C/;
/** Matches the `archive_command` that PostgreSQL's manual gives as an example. */
const PLAIN_COPY_COMMAND = /^test ! -f (\/[\w./-]+)\/%f && cp %p \1\/%f$/;

/**
 * Judges an `archive_command`. Only known tools get a `yes`. A copy that looks careful is still `unknown`,
 * because the order of its steps is not checked.
 */
export function judgeArchiveCommand(command: string): JudgedCommand {
  if (SAFE_ARCHIVE_TOOL.test(command)) return { isDurable: "yes", keepsExistingFile: "yes" };
  if (!COPY_PROGRAM.test(command) || REMOTE_STORAGE_PROGRAM.test(command))
    return { isDurable: "unknown", keepsExistingFile: "unknown" };
  return {
    isDurable: SYNC_PROGRAM.test(command) && RENAME_PROGRAM.test(command) ? "unknown" : "no",
    keepsExistingFile: OVERWRITE_GUARD.test(command) ? "unknown" : "no",
  };
}

/**
 * Returns the archive directory of a command that matches `PLAIN_COPY_COMMAND` exactly, or null for any other
 * command.
 */
export function directoryOfPlainCopy(archiveCommand: string): string | null {
  return PLAIN_COPY_COMMAND.exec(archiveCommand.trim())?.[1] ?? null;
}

/**
 * Matches the start of a literal value. A value that the shell reads from elsewhere, or that names a file, is
 * not a key.
 */
const LITERAL_VALUE = String.raw`['"]?(?![$\`/~'"\s-]|$)`;
const SECRET_NAME = "(?:key|secret|token|pass|passwd|password|passphrase)";
const SECRET_PATTERNS = [
  new RegExp(`${SECRET_NAME}=${LITERAL_VALUE}`, "i"),
  new RegExp(String.raw`\s--[\w-]*${SECRET_NAME}\s+${LITERAL_VALUE}`, "i"),
  new RegExp(String.raw`\bsshpass\s+-p\s*${LITERAL_VALUE}`),
  new RegExp(String.raw`\s(?:-u|--user)[\s=]['"]?[^\s:]+:${LITERAL_VALUE}`),
  new RegExp(String.raw`(?:[?&]sig=|\bBearer\s+|://[^\s:/@]*:(?=\S+@))${LITERAL_VALUE}`),
];

/** Whether a command or a connection string seems to hold a key or a password. */
export function seemsToContainSecret(text: string): boolean {
  return SECRET_PATTERNS.some((pattern) => pattern.test(text));
}

/**
 * Returns a warning for each of `archive_command` and `restore_command` that is among these parameters and
 * seems to hold a key.
 */
export function describeKeysInCommands(
  parameters: Iterable<readonly [string, string | null]>,
): readonly string[] {
  const names = [...parameters].flatMap(([name, value]) =>
    /^(archive|restore)_command$/i.test(name) && seemsToContainSecret(value ?? "") ? name.toLowerCase() : [],
  );
  return [...new Set(names)].map(
    (name) =>
      `${name} seems to hold a key or a password. Every user of a host sees it in the process list, and PostgreSQL's log has it too. Put it in a file that only PostgreSQL's system user reads (docs/reference/access-control.md), and replace the key.`,
  );
}
