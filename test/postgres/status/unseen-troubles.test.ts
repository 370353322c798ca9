/** What stops applications and backup tools on a healthy server is read from that server. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { until } from "../../support/until.ts";

const NAME = "default_transaction_read_only";

describePrimary(
  (primary) => {
    const check = () => primary.server.probe.check({ isPrimary: true, withParameters: true }, WAIT_MS_MAX);
    const readOnly = async () => (await check()).readOnly;
    const reloadUntil = (shown: string) => {
      primary.server.sql("SELECT pg_reload_conf()");
      return until(
        `sessions have it ${shown}`,
        async () => primary.server.sql(`SHOW ${NAME}`) === shown || null,
      );
    };

    test("a server is read-only from one reload to the next, whatever its file says, and passes its checks", async () => {
      const { server } = primary;
      server.sql(`ALTER SYSTEM SET ${NAME} = on`);
      expect(await readOnly()).toBeNull();
      await reloadUntil("on");
      server.sql(`ALTER SYSTEM RESET ${NAME}`);
      expect(await readOnly()).toEqual({
        file: expect.stringContaining("postgresql.auto.conf"),
        overrides: [],
      });
      // Only a check that finds the server idle writes.
      for (let count = 0; count < 3; count += 1) expect((await check()).write).toBe("works");
      await reloadUntil("off");
      expect(await readOnly()).toBeNull();
    });

    test("databases and roles are named, and the member's own database is not taken for the server", async () => {
      const { server } = primary;
      server.sql("CREATE ROLE reader LOGIN; CREATE ROLE writer LOGIN; CREATE ROLE nobody");
      server.sql(`ALTER ROLE reader SET ${NAME} = yes; ALTER ROLE writer SET ${NAME} = off`);
      server.sql(`ALTER ROLE nobody SET ${NAME} = on; ALTER DATABASE postgres SET ${NAME} = on`);
      expect(await readOnly()).toEqual({
        file: null,
        overrides: [
          { role: null, database: "postgres" },
          { role: "reader", database: null },
        ],
      });
      primary.sqlIn("template1", "ALTER DATABASE postgres RESET ALL");
    });

    test("a physical slot that was made by hand is told when it is lost", async () => {
      const { server } = primary;
      server.sql("SELECT pg_create_physical_replication_slot('barman', true)");
      server.sql("SELECT pg_create_physical_replication_slot('unused')");
      expect((await check()).lostSlots).toEqual([]);
      await until("the slot is lost", async () => {
        server.sql("SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal()");
        server.sql("CHECKPOINT");
        return (await check()).lostSlots?.[0] ?? null;
      });
      expect(await check()).toMatchObject({ lostSlots: [{ name: "barman", database: null }], idleSlots: [] });
    });
  },
  () => ({ parameters: { max_slot_wal_keep_size: "1MB", wal_keep_size: "0" } }),
);
