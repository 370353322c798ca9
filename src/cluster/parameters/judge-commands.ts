/**
 * Judges the safety of `archive_command` and `restore_command` by their text. No message quotes a command,
 * because a command may contain a key.
 */

/** Whether a command has a property. It is `unknown` if the command's text does not show that. */
export type Quality = "yes" | "no" | "unknown";

export interface JudgedCommand {
  /**
   * Whether the archived file is complete on disk before it gets its final name, and before the command
   * exits.
   */
  readonly isDurable: Quality;
  /** Whether the command refrains from overwriting an archived file of the same name with other contents. */
  readonly keepsOthers: Quality;
}

/**
 * Returns a pattern that matches one of these programs as a word of a shell command, with or without its
 * directory.
 */
const program = (names: string) => new RegExp(String.raw`(?:^|[\s;&|(/'"])(?:${names})['"]?\s`);

const SAFE_TOOL = /\bguacamole wal archive |pgbackrest\b.*\sarchive-push\s/;
const COPIES = program("cp|scp|cat|gzip|bzip2|xz|lz4|zstd|install");
/**
 * Matches the clients of remote storage. With these programs, the command's text does not show how the file
 * is stored.
 */
const STORES = program("aws|gsutil|gcloud|az|azcopy|mc|rclone|s3cmd|s5cmd|curl|wal-g|wal-e");
const SYNCS = program("sync");
const RENAMES = program("mv|ln");
/** Matches the usual methods with which a command avoids overwriting an existing file. */
const LOOKS_FIRST =
  /(?:\btest|\[)\s+(?:!\s+)?-[efs]\s|\b(?:cmp|diff|ln)\s|\s(?:-n|--no-clobber|--update=none\S*)\s|noclobber|set -C/;
/**
 * Matches the `archive_command` that PostgreSQL's manual gives as an example, and that guacamole's manual
 * gave until release 0.4.0.
 */
const PLAIN_COPY = /^test ! -f (\/[\w./-]+)\/%f && cp %p \1\/%f$/;

/**
 * Judges an `archive_command`. Only known tools get a `yes`. A copy that looks careful is still `unknown`,
 * because the order of its steps is not checked.
 */
export function judgeArchiveCommand(command: string): JudgedCommand {
  if (SAFE_TOOL.test(command)) return { isDurable: "yes", keepsOthers: "yes" };
  if (!COPIES.test(command) || STORES.test(command)) return { isDurable: "unknown", keepsOthers: "unknown" };
  return {
    isDurable: SYNCS.test(command) && RENAMES.test(command) ? "unknown" : "no",
    keepsOthers: LOOKS_FIRST.test(command) ? "unknown" : "no",
  };
}

/**
 * Returns the archive directory of a command that matches `PLAIN_COPY` exactly, or null for any other
 * command.
 */
export function directoryOfPlainCopy(archiveCommand: string): string | null {
  return PLAIN_COPY.exec(archiveCommand.trim())?.[1] ?? null;
}

/**
 * Matches the start of a literal value. A value that the shell reads from elsewhere, or that names a file, is
 * not a key.
 */
const VALUE = String.raw`['"]?(?![$\`/~'"\s-]|$)`;
const SECRET_NAME = "(?:key|secret|token|pass|passwd|password|passphrase)";
const KEYS = [
  new RegExp(`${SECRET_NAME}=${VALUE}`, "i"),
  new RegExp(String.raw`\s--[\w-]*${SECRET_NAME}\s+${VALUE}`, "i"),
  new RegExp(String.raw`\bsshpass\s+-p\s*${VALUE}`),
  new RegExp(String.raw`\s(?:-u|--user)[\s=]['"]?[^\s:]+:${VALUE}`),
  new RegExp(String.raw`(?:[?&]sig=|\bBearer\s+|://[^\s:/@]*:(?=\S+@))${VALUE}`),
];

/** Whether a command or a connection string seems to hold a key or a password. */
export function seemsToHoldKey(text: string): boolean {
  return KEYS.some((key) => key.test(text));
}

/**
 * Returns a warning for each of `archive_command` and `restore_command` that is among these parameters and
 * seems to hold a key.
 */
export function keysInCommands(parameters: Iterable<readonly [string, string | null]>): readonly string[] {
  const names = [...parameters].flatMap(([name, value]) =>
    /^(archive|restore)_command$/i.test(name) && seemsToHoldKey(value ?? "") ? name.toLowerCase() : [],
  );
  return [...new Set(names)].map(
    (name) =>
      `${name} seems to hold a key or a password. Every user of a host sees it in the process list, and PostgreSQL's log has it too. Put it in a file that only PostgreSQL's system user reads (docs/security.md), and replace the key.`,
  );
}
