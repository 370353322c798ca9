/** What a server keeps needs parameters that a change may take away: refused by name, and survived where it was not asked. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { epoch } from "../../support/postgres/postgres-farm.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const ROOM = { wal_level: "logical", max_replication_slots: "12", max_prepared_transactions: "5" };

describePrimary(
  (primary) => {
    test("a change that slots or prepared transactions forbid is refused, with their names", async () => {
      const { server } = primary;
      server.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')");
      server.sql("SELECT pg_create_physical_replication_slot('nightly', true)");
      server.sql("BEGIN; CREATE TABLE t (a int); PREPARE TRANSACTION 'half'");
      server.sql("CHECKPOINT");
      const tried = (changes: object) =>
        server.ask({ kind: "try-parameters", parameters: { ...ROOM, ...changes } });
      await expect(tried({ wal_level: "replica" })).rejects.toThrow(
        wording("logical-replication-slots", "cdc"),
      );
      await expect(tried({ wal_level: "hot_standby" })).rejects.toThrow(
        wording("logical-replication-slots", "cdc"),
      );
      await expect(tried({ max_replication_slots: "1" })).rejects.toThrow(
        regex`${wording("replication-slots")}(?=.*cdc).*nightly`,
      );
      await expect(tried({ max_prepared_transactions: "0" })).rejects.toThrow(
        wording("prepared-transactions", "1"),
      );
      await tried({ max_replication_slots: "2", work_mem: "5MB" });
    });

    test("slots that nobody uses are told, with the WAL that is kept for them", async () => {
      const checked = await primary.server.probe.check(
        { isPrimary: true, withParameters: true },
        WAIT_MS_MAX,
      );
      expect(checked.idleSlots?.map(({ name }) => name).sort()).toEqual(["cdc", "nightly"]);
      expect(checked.idleSlots?.every(({ keptBytes }) => keptBytes >= 0)).toBe(true);
    });

    test("a server starts although its files forbid what it keeps, and loses nothing of it", async () => {
      const { server } = primary;
      const settings = server.settings({ parameters: { max_replication_slots: "1" } });
      await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      const slots = "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots";
      expect(server.sql(slots)).toBe("cdc nightly");
      expect(server.sql("SHOW wal_level")).toBe("logical");
      // With room for them nothing is raised, and no other change is refused for what was.
      await server.ask({
        kind: "try-parameters",
        parameters: { max_replication_slots: "1", work_mem: "5MB" },
      });
    });
  },
  () => ({ parameters: ROOM }),
);
