/**
 * Stores the records of local break-glass access (`guacamole break-glass local`), which works while no member
 * answers. Each record is one file, in a directory that the member reads when it is back. Records that have
 * reached the cluster state move to the subdirectory `told`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type LocalAccess, parseLocalAccess } from "../../cluster/roles/local-access.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { makeOwned, ownerOf } from "../../disk/owned-file.ts";

const ENDING = ".json";

/**
 * Writes a record, which is on disk when the function returns. Files that root creates get the directory's
 * owner.
 * @throws {Error} if the record cannot be written.
 */
export function leaveTrace(directory: string, access: LocalAccess): void {
  if (!existsSync(directory)) {
    const owner = process.getuid?.() === 0 ? ownerOf(dirname(directory)) : null;
    makeOwned(directory, owner, 0o700);
  }
  writeDurably(join(directory, `${access.id}${ENDING}`), `${JSON.stringify(access)}\n`);
}

/** Returns the records that have not been reported yet, oldest first. */
export function readTrace(directory: string): readonly LocalAccess[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((name) => name.endsWith(ENDING))
    .flatMap((name) => {
      const access = parseLocalAccess(readFileSync(join(directory, name), "utf8"));
      return access === null || `${access.id}${ENDING}` !== name ? [] : [access];
    })
    .sort((a, b) => a.atMs - b.atMs);
}

/** Moves the records with these ids, which the cluster state has now, to the subdirectory `told`. */
export function moveTold(directory: string, ids: ReadonlySet<string>): void {
  const told = readTrace(directory).filter(({ id }) => ids.has(id));
  if (told.length === 0) return;
  mkdirSync(join(directory, "told"), { recursive: true, mode: 0o700 });
  for (const { id } of told) {
    const name = `${id}${ENDING}`;
    renameDurably(join(directory, name), join(directory, "told", name));
  }
}
