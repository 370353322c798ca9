/** What the text of `archive_command` and `restore_command` shows. No sentence quotes a command: it may hold a key. */

/** `unknown`: the text does not say. */
export type Quality = "yes" | "no" | "unknown";

export interface JudgedCommand {
  /** A file is whole on the disk before it has its name, and before the command ends. */
  readonly isDurable: Quality;
  /** Other contents under the file's name stay. */
  readonly keepsOthers: Quality;
}

/** The program as a word of a command, with or without its directory. */
const program = (names: string) => new RegExp(String.raw`(?:^|[\s;&|(/'"])(?:${names})['"]?\s`);

const SAFE_TOOL = /\bguacamole wal archive |pgbackrest\b.*\sarchive-push\s/;
const COPIES = program("cp|scp|cat|gzip|bzip2|xz|lz4|zstd|install");
/** With these the text does not show what becomes of the file. */
const STORES = program("aws|gsutil|gcloud|az|azcopy|mc|rclone|s3cmd|s5cmd|curl|wal-g|wal-e");
const SYNCS = program("sync");
const RENAMES = program("mv|ln");
const LOOKS_FIRST =
  /(?:\btest|\[)\s+(?:!\s+)?-[efs]\s|\b(?:cmp|diff|ln)\s|\s(?:-n|--no-clobber|--update=none\S*)\s|noclobber|set -C/;
/** That of PostgreSQL's manual, and of ours until 0.4.0. */
const PLAIN_COPY = /^test ! -f (\/[\w./-]+)\/%f && cp %p \1\/%f$/;

/** Only known tools get a `yes`. A copy that looks careful is still `unknown`: the order of its steps is not judged. */
export function judgeArchiveCommand(command: string): JudgedCommand {
  if (SAFE_TOOL.test(command)) return { isDurable: "yes", keepsOthers: "yes" };
  if (!COPIES.test(command) || STORES.test(command)) return { isDurable: "unknown", keepsOthers: "unknown" };
  return {
    isDurable: SYNCS.test(command) && RENAMES.test(command) ? "unknown" : "no",
    keepsOthers: LOOKS_FIRST.test(command) ? "unknown" : "no",
  };
}

/** The archive of a command that is exactly that recipe. Null: it is another command. */
export function directoryOfPlainCopy(archiveCommand: string): string | null {
  return PLAIN_COPY.exec(archiveCommand.trim())?.[1] ?? null;
}

/** A value that the shell reads from elsewhere, or that names a file, is no key. */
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

/** A sentence for each of the two commands among these parameters that seems to hold a key. */
export function keysInCommands(parameters: Iterable<readonly [string, string | null]>): readonly string[] {
  const names = [...parameters].flatMap(([name, value]) =>
    /^(archive|restore)_command$/i.test(name) && seemsToHoldKey(value ?? "") ? name.toLowerCase() : [],
  );
  return [...new Set(names)].map(
    (name) =>
      `${name} seems to hold a key or a password. Every user of a host sees it in the process list, and PostgreSQL's log has it too. Put it in a file that only PostgreSQL's system user reads (docs/security.md), and replace the key.`,
  );
}
