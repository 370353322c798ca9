import { readdirSync, realpathSync, statSync } from "node:fs";
import { cp, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";

/** PostgreSQL writes in these during a recovery. */
const WRITTEN = /^(?:base|global|pg_[a-z_]+)$/;

/**
 * Makes a copy of a backup independent of its links, which lead to the backup's own WAL, or to the member's.
 *
 * @throws {Error} if another directory that PostgreSQL writes in is a link.
 */
export async function cutLinks(copy: string, memberData: string): Promise<void> {
  const links = readdirSync(copy, { withFileTypes: true }).filter(
    (each) => each.isSymbolicLink() && WRITTEN.test(each.name),
  );
  const other = links.find(({ name }) => name !== "pg_wal" && name !== "pg_log");
  if (other !== undefined)
    throw new Error(`${other.name} is a link in the backup, so recovery would write outside its copy`);
  if (!links.some(({ name }) => name === "pg_wal")) return;
  const wal = join(copy, "pg_wal");
  const placeOf = (path: string) =>
    statSync(path, { throwIfNoEntry: false }) === undefined ? null : realpathSync(path);
  const target = placeOf(wal);
  await rm(wal);
  await mkdir(wal, { mode: 0o700 });
  if (target !== null && target !== placeOf(join(memberData, "pg_wal")))
    await cp(target, wal, { recursive: true });
}
