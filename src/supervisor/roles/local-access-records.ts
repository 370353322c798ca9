/**
 * Stores the records of local break-glass access (`guacamole break-glass local`), which works while no member
 * answers. Each record is one file, in a directory that the member reads when it is back. Records that have
 * reached the cluster state move to the subdirectory `told`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type LocalBreakGlassRecord, parseLocalAccess } from "../../cluster/roles/local-access.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { createOwnedDirectory, ownerOf } from "../../disk/owned-file.ts";

const FILE_SUFFIX = ".json";

/**
 * Writes a record, which is on disk when the function returns. Files that root creates get the directory's
 * owner.
 * @throws {Error} if the record cannot be written.
 */
export function writeLocalAccessRecord(directory: string, access: LocalBreakGlassRecord): void {
  if (!existsSync(directory)) {
    const owner = process.getuid?.() === 0 ? ownerOf(dirname(directory)) : null;
    createOwnedDirectory(directory, owner, 0o700);
  }
  writeDurably(join(directory, `${access.id}${FILE_SUFFIX}`), `${JSON.stringify(access)}\n`);
}

/** Returns the records that have not been reported yet, oldest first. */
export function readLocalAccessRecords(directory: string): readonly LocalBreakGlassRecord[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((name) => name.endsWith(FILE_SUFFIX))
    .flatMap((name) => {
      const access = parseLocalAccess(readFileSync(join(directory, name), "utf8"));
      return access === null || `${access.id}${FILE_SUFFIX}` !== name ? [] : [access];
    })
    .sort((a, b) => a.atMs - b.atMs);
}

/** Moves the records with these ids, which the cluster state has now, to the subdirectory `told`. */
export function moveReportedRecords(directory: string, ids: ReadonlySet<string>): void {
  const reported = readLocalAccessRecords(directory).filter(({ id }) => ids.has(id));
  if (reported.length === 0) return;
  mkdirSync(join(directory, "told"), { recursive: true, mode: 0o700 });
  for (const { id } of reported) {
    const name = `${id}${FILE_SUFFIX}`;
    renameDurably(join(directory, name), join(directory, "told", name));
  }
}
