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
import { BRIEF_MS_MAX, runBlocking } from "../system/program.ts";
import { type PostgresUser, succeedsAs } from "./postgres-user.ts";

/**
 * The longest possible path of the cluster's directory: the kernel's limit for the path of a Unix socket,
 * minus the longest suffix that a member adds.
 */
const PLACE_BYTES_MAX = 107 - "/m10/postgres/data.guacamole/supervisor.sock".length;

/**
 * Creates a temporary directory that `user` can enter, in the first suitable one of `parents`.
 *
 * @param prefix the prefix of the directory's name.
 * @throws {Error} with what is wrong with each parent.
 */
export function makeReachablePlace(
  user: PostgresUser,
  prefix: string,
  parents: readonly string[] = [tmpdir(), "/tmp", "/var/tmp"],
): string {
  const flaws: string[] = [];
  for (const parent of new Set(parents)) {
    const made = tryPlace(user, join(parent, prefix));
    if ("place" in made) return made.place;
    flaws.push(`${parent}: ${made.flaw}`);
  }
  throw new Error(
    `no directory for temporary files is usable (${flaws.join("; ")}); set TMPDIR to another one`,
  );
}

function tryPlace(
  user: PostgresUser,
  beginning: string,
): { readonly place: string } | { readonly flaw: string } {
  if (Buffer.byteLength(`${beginning}XXXXXX`) > PLACE_BYTES_MAX) return { flaw: "too long for Unix sockets" };
  // libpq and PostgreSQL read a comma as the separator of a list.
  if (beginning.includes(",")) return { flaw: "a comma in the path of a Unix socket" };
  let place: string;
  try {
    place = mkdtempSync(beginning);
  } catch (error) {
    return { flaw: messageOf(error) };
  }
  chmodSync(place, 0o755);
  if (succeedsAs(user, ["test", "-x", place])) return { place };
  rmSync(place, { recursive: true });
  return { flaw: `not accessible to the user '${user.name}', who runs PostgreSQL` };
}

/**
 * Returns a form of `command` that `user` can run: with the original program, or with a copy of the program
 * in `place`.
 */
export function reachableCommand(
  user: PostgresUser,
  command: readonly string[],
  place: string,
): readonly string[] {
  const [program = "", ...rest] = command;
  if (isThisProcess(user) || succeedsAs(user, [...command, "version"])) return command;
  const copy = join(place, basename(program));
  cpSync(program, copy);
  chmodSync(copy, 0o755);
  if (succeedsAs(user, [copy, ...rest, "version"])) return [copy, ...rest];
  throw new Error(
    `PostgreSQL's user '${user.name}' cannot run ${program}, even from a copy in ${place}: ` +
      "put it where all users can run programs, or set TMPDIR to such a directory",
  );
}

/**
 * Returns a directory with PostgreSQL's programs that `user` can run: the original, or that of a copy of the
 * whole installation in `place`.
 */
export function reachableBinDirectory(user: PostgresUser, binDirectory: string, place: string): string {
  if (isThisProcess(user) || succeedsAs(user, [join(binDirectory, "postgres"), "--version"]))
    return binDirectory;
  // If the directory is a symbolic link, the libraries are beside its target.
  const original = dirname(realpathSync(join(binDirectory, "postgres")));
  const copy = join(place, "postgresql");
  // The copy is opened only to that user's group, because the directory may contain other programs than
  // PostgreSQL's.
  mkdirSync(copy, { mode: 0o700 });
  cpSync(dirname(original), copy, { recursive: true, dereference: true });
  openToOthers(copy);
  chmodSync(copy, 0o750);
  chownSync(copy, 0, user.gid);
  const copied = join(copy, basename(original));
  if (succeedsAs(user, [join(copied, "postgres"), "--version"])) return copied;
  throw new Error(
    `the user '${user.name}' can run neither the PostgreSQL in ${binDirectory} nor a copy of it in ${place}: ` +
      "install PostgreSQL with the system's package manager, or set TMPDIR to where all users can run programs",
  );
}

/**
 * Returns a path of PgBouncer that `user` can run: the original, or a copy in `place`. A `lib` directory
 * beside the program is copied, too.
 */
export function reachablePgBouncer(user: PostgresUser, program: string, place: string): string {
  if (isThisProcess(user) || succeedsAs(user, [program, "--version"])) return program;
  const [original, copy] = [realpathSync(program), join(place, "pgbouncer", "pgbouncer")];
  cpSync(original, copy);
  const libraries = join(dirname(original), "lib");
  if (existsSync(libraries))
    cpSync(libraries, join(dirname(copy), "lib"), { recursive: true, dereference: true });
  openToOthers(dirname(copy));
  if (succeedsAs(user, [copy, "--version"])) return copy;
  throw new Error(
    `PostgreSQL's user '${user.name}' cannot run ${program}, even from a copy in ${place}: ` +
      "install PgBouncer with the system's package manager, or set TMPDIR to where all users can run programs",
  );
}

function openToOthers(directory: string): void {
  const opened = runBlocking(["chmod", "-R", "u=rwX,go=rX", directory], { deadlineMs: BRIEF_MS_MAX });
  if (!opened.ok) throw new Error(`${directory} cannot be opened to others: ${opened.error.message}`);
}

/** Checks whether this process runs as the user. Its programs need no copy then. */
function isThisProcess({ uid }: PostgresUser): boolean {
  return process.getuid?.() === uid;
}
