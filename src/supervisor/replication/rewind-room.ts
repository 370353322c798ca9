/** `pg_rewind` cannot continue after it has run out of space, and leaves data that must be cloned. So the space is checked before it starts. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { NO_ROOM_FOR_REWIND } from "../../cluster/replication/copies.ts";
import { isPresent, unlessMissing } from "../../disk/missing.ts";
import { firstLack } from "../../disk/room.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { psql } from "../../postgres/psql.ts";
import type { Parts } from "../parts.ts";
import { RequestRefused } from "../socket/refused.ts";

const LISTING_MS_MAX = 10_000;
const MB = 2 ** 20;

/** The query uses only functions that `pg_rewind` needs too. It lists level by level, so the limit can only leave out files of tables. */
const SOURCE_FILES = `WITH RECURSIVE files (path, size, isdir) AS (
  VALUES ('.', 0::bigint, true)
  UNION ALL SELECT path || '/' || name, file.size, file.isdir
    FROM files, pg_ls_dir(CASE WHEN files.isdir THEN path END, true, false) AS name, pg_stat_file(path || '/' || name, true) AS file
    WHERE name !~ '^pgsql_tmp|^pg_(replslot|subtrans|dynshmem|notify|serial|snapshots|stat_tmp)$'
) SELECT size, path FROM files WHERE NOT isdir AND size > 0 LIMIT 100000`;

/**
 * `pg_rewind` removes files last, so each disk needs the space by which the source's files exceed the local files of the same names. If the source
 * cannot be asked, the rewind starts, and reports that problem itself.
 *
 * @throws {RequestRefused} if a disk lacks that space.
 */
export async function requireRoomForRewind(
  { installation: { binDirectory }, paths, log }: Parts,
  server: ReplicationConnection,
  signal: AbortSignal,
): Promise<void> {
  const session = { kind: "guest", server } as const;
  const listed = await psql({
    binDirectory,
    session,
    script: [SOURCE_FILES],
    signal,
    deadlineMs: LISTING_MS_MAX,
  });
  if (!listed.ok) return log.warn("supervisor.rewind.room-unknown", { why: listed.error.why });
  const growth = new Map<string, number>();
  for (const line of listed.value.lines) {
    const [, size, path = "", top = ""] = /^(\d+)\|\.\/((pg_tblspc\/\d+|pg_wal|base|).*)/.exec(line) ?? [];
    const own = await unlessMissing(stat(join(paths.dataDirectory, path)));
    const more = Number(size) - (own?.size ?? 0);
    if (more > 0) growth.set(top, (growth.get(top) ?? 0) + more);
  }
  // A tablespace that only the source has is left out, because its disk is not known here.
  const needs = [...growth]
    .map(([top, bytes]) => ({ place: join(paths.dataDirectory, top), bytes }))
    .filter(({ place }) => isPresent(place));
  const lack = await firstLack(needs);
  if (lack === null) return;
  const sizes = `${Math.ceil(lack.bytes / MB)} MB on the disk of ${lack.place}, but only ${Math.floor(lack.freeBytes / MB)} MB are free`;
  throw new RequestRefused("program-failed", `${NO_ROOM_FOR_REWIND}: it needs ${sizes}`);
}
