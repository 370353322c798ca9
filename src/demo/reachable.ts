/**
 * Creates directories and copies programs so that PostgreSQL's system user can use them. That user cannot
 * enter root's home directory, directories that root created with `umask 077`, or a private TMPDIR of root.
 */

import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import { runBlocking, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";
import { type PostgresUser, succeedsAs } from "./postgres-user.ts";

/**
 * The longest possible path of the cluster's directory: the kernel's limit for the path of a Unix socket,
 * minus the longest suffix that a member adds.
 */
const DIRECTORY_PATH_BYTES_MAX = 107 - "/m10/postgres/data.guacamole/supervisor.sock".length;

/**
 * Creates a temporary directory that `user` can enter, in the first suitable one of `parents`.
 *
 * @param prefix the prefix of the directory's name.
 * @throws {Error} with what is wrong with each parent.
 */
export function createReachableDirectory(
  user: PostgresUser,
  prefix: string,
  parents: readonly string[] = [tmpdir(), "/tmp", "/var/tmp"],
): string {
  const problems: string[] = [];
  for (const parent of new Set(parents)) {
    const result = tryCreateDirectory(user, join(parent, prefix));
    if ("place" in result) return result.place;
    problems.push(`${parent}: ${result.flaw}`);
  }
  throw new Error(
    `no directory for temporary files is usable (${problems.join("; ")}); set TMPDIR to another one`,
  );
}

function tryCreateDirectory(
  user: PostgresUser,
  pathPrefix: string,
): { readonly place: string } | { readonly flaw: string } {
  if (Buffer.byteLength(`${pathPrefix}XXXXXX`) > DIRECTORY_PATH_BYTES_MAX)
    return { flaw: "too long for Unix sockets" };
  // libpq and PostgreSQL read a comma as the separator of a list.
  if (pathPrefix.includes(",")) return { flaw: "a comma in the path of a Unix socket" };
  let directory: string;
  try {
    directory = mkdtempSync(pathPrefix);
  } catch (error) {
    return { flaw: messageOf(error) };
  }
  chmodSync(directory, 0o755);
  if (succeedsAs(user, ["test", "-x", directory])) return { place: directory };
  rmSync(directory, { recursive: true });
  return { flaw: `not accessible to the user '${user.name}', who runs PostgreSQL` };
}

/**
 * Returns a form of `command` that `user` can run: with the original program, or with a copy of the program
 * in `copyDirectory`.
 */
export function reachableCommand(
  user: PostgresUser,
  command: readonly string[],
  copyDirectory: string,
): readonly string[] {
  const [program = "", ...rest] = command;
  if (isCurrentUser(user) || succeedsAs(user, [...command, "version"])) return command;
  const copy = join(copyDirectory, basename(program));
  cpSync(program, copy);
  chmodSync(copy, 0o755);
  if (succeedsAs(user, [copy, ...rest, "version"])) return [copy, ...rest];
  throw new Error(
    `PostgreSQL's user '${user.name}' cannot run ${program}, even from a copy in ${copyDirectory}: ` +
      "put it where all users can run programs, or set TMPDIR to such a directory",
  );
}

/**
 * Returns a directory with PostgreSQL's programs that `user` can run: the original, or that of a copy of the
 * whole installation in `copyDirectory`.
 */
export function reachableBinDirectory(
  user: PostgresUser,
  binDirectory: string,
  copyDirectory: string,
): string {
  if (isCurrentUser(user) || succeedsAs(user, [join(binDirectory, "postgres"), "--version"]))
    return binDirectory;
  // If the directory is a symbolic link, the libraries are beside its target.
  const original = dirname(realpathSync(join(binDirectory, "postgres")));
  const copy = join(copyDirectory, "postgresql");
  // The copy is opened only to that user's group, because the directory may contain other programs than
  // PostgreSQL's.
  mkdirSync(copy, { mode: 0o700 });
  cpSync(dirname(original), copy, { recursive: true, dereference: true });
  makeWorldReadable(copy);
  chmodSync(copy, 0o750);
  chownSync(copy, 0, user.gid);
  const copiedBinDirectory = join(copy, basename(original));
  if (succeedsAs(user, [join(copiedBinDirectory, "postgres"), "--version"])) return copiedBinDirectory;
  throw new Error(
    `the user '${user.name}' can run neither the PostgreSQL in ${binDirectory} nor a copy of it in ${copyDirectory}: ` +
      "install PostgreSQL with the system's package manager, or set TMPDIR to where all users can run programs",
  );
}

/**
 * Returns a path of PgBouncer that `user` can run: the original, or a copy in `copyDirectory`. A `lib`
 * directory beside the program is copied, too.
 */
export function reachablePgBouncer(user: PostgresUser, program: string, copyDirectory: string): string {
  if (isCurrentUser(user) || succeedsAs(user, [program, "--version"])) return program;
  const [original, copy] = [realpathSync(program), join(copyDirectory, "pgbouncer", "pgbouncer")];
  cpSync(original, copy);
  const libraries = join(dirname(original), "lib");
  if (existsSync(libraries))
    cpSync(libraries, join(dirname(copy), "lib"), { recursive: true, dereference: true });
  makeWorldReadable(dirname(copy));
  if (succeedsAs(user, [copy, "--version"])) return copy;
  throw new Error(
    `PostgreSQL's user '${user.name}' cannot run ${program}, even from a copy in ${copyDirectory}: ` +
      "install PgBouncer with the system's package manager, or set TMPDIR to where all users can run programs",
  );
}

function makeWorldReadable(directory: string): void {
  const result = runBlocking(["chmod", "-R", "u=rwX,go=rX", directory], { deadlineMs: SHORT_PROGRAM_MS_MAX });
  if (!result.ok) throw new Error(`${directory} cannot be opened to others: ${result.error.message}`);
}

/** Checks whether this process runs as the user. Its programs need no copy then. */
function isCurrentUser({ uid }: PostgresUser): boolean {
  return process.getuid?.() === uid;
}
