/** The pause after a site has taken its offer back, on a real server. */
import { expect, test } from "bun:test";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import postgres from "postgres";
import { pauseAndListSubscriptions } from "../../../src/postgres/replication/keep-paused.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { ChangeReader, LoneServer } from "../../support/replication/logical-consumers.ts";
import { epoch } from "../../support/situation.ts";

const SLOTS = "select string_agg(slot_name, ',' order by slot_name) from pg_replication_slots";

for (const { major, binDirectory } of postgresMajors())
  test(`a pause drops its slots once, also one that is being read, on PostgreSQL ${major}`, async () => {
    const root = mkdtempSync(join(tmpdir(), "paused-"));
    chmodSync(root, 0o755);
    const server = new LoneServer(binDirectory, join(root, "server"));
    const create = (name: string) =>
      server.sql(`select pg_create_logical_replication_slot('${name}', 'test_decoding')`);
    for (const name of ["idle", "other", "read"]) create(name);
    const reader = new ChangeReader(binDirectory, join(root, "changes"), "read", server.place);
    const sql = postgres({ host: join(root, "server"), port: server.port, username: "postgres", max: 1 });
    try {
      while (server.sql(`${SLOTS} where active`) !== "read") await Bun.sleep(50);
      const pause = { epoch: epoch(2), atMs: 1, declared: [], slots: ["gone", "idle", "read"] };
      await pauseAndListSubscriptions(sql, pause);
      expect(server.sql(SLOTS)).toBe("other");
      create("idle");
      await pauseAndListSubscriptions(sql, pause);
      expect(server.sql(SLOTS)).toBe("idle,other");
      await pauseAndListSubscriptions(sql, { ...pause, atMs: 2, slotsSinceMs: 1 });
      expect(server.sql(SLOTS)).toBe("idle,other");
      // This data has missed the pause of the moment 3.
      await pauseAndListSubscriptions(sql, { ...pause, atMs: 4, slotsSinceMs: 3 });
      expect(server.sql(SLOTS)).toBe("other");
    } finally {
      await reader.stop();
      await sql.end();
      server.stop();
      rmSync(root, { recursive: true });
    }
  });
