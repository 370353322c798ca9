/** Which entries of a data directory an upgrade replaces, and which it takes along. */
import { readdirSync } from "node:fs";
import { cp, mkdir } from "node:fs/promises";
import { join } from "node:path";
import { MARKER } from "../data-directory.ts";

const OF_POSTGRES =
  /^(?:PG_VERSION|base|global|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))$/;
const OF_ONE_RUN =
  /^(?:postmaster\.|backup_|tablespace_map|(?:standby|recovery)\.signal$|promote$|current_logfiles$|pg_upgrade_output\.d$|lost\+found$)/;
/** Its files are moved when the data changes places. */
const LOGS = "log";

/** Whether it is PostgreSQL's data, which `pg_upgrade` makes anew. */
export function isPostgresOwn(name: string): boolean {
  return OF_POSTGRES.test(name);
}

/** Copies the configuration, and all else that people have put into the directory, such as included files and certificates. */
export async function carryOver(oldDirectory: string, newDirectory: string): Promise<void> {
  for (const entry of readdirSync(oldDirectory, { withFileTypes: true })) {
    const { name } = entry;
    if (isPostgresOwn(name) || OF_ONE_RUN.test(name) || name === MARKER) continue;
    const [from, to] = [join(oldDirectory, name), join(newDirectory, name)];
    if (name === LOGS && entry.isDirectory()) await mkdir(to, { recursive: true, mode: 0o700 });
    else await cp(from, to, { recursive: true, verbatimSymlinks: true, filter: isStill });
  }
}

/** The disk test's file comes and goes. */
function isStill(path: string): boolean {
  return !path.includes("/pgsql_tmp.guacamole-");
}
