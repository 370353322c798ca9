/** PostgreSQL invalidates a managed logical slot. The commands that `status` prints bring it back. */

import { expect } from "bun:test";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

async function commandsOfWarning(life: ClusterLife, about: string): Promise<readonly string[]> {
  const isIt = ({ code, text }: { code: string; text: string }) =>
    code === "slot-lost" && text.includes(about);
  const { warnings } = await life.seen(`the slot ${about}`, (seen) => seen.warnings.some(isIt));
  return warnings.find(isIt)?.hint.match(/(?<='guacamole )[^']+/g) ?? [];
}

describeLife(
  "a lost declared slot",
  () => makeCluster(1),
  (part) => {
    part("the advice is the same after a drop with SQL, and it works", async (life) => {
      await life.bringUp();
      await life.command("config", "set", "wal_level=logical", "max_slot_wal_keep_size=0", "--restart");
      await life.command("config", "set", "wal_keep_size=0");
      await life.command("database", "set", "shop");
      await life.command("slot", "add", "cdc", "--database", "shop");
      const primary = await life.primary();
      await life.until("the slot is invalidated", async () => {
        await life.sql(primary, "SELECT pg_logical_emit_message(false, 'x', 'y'), pg_switch_wal()");
        await life.sql(primary, "CHECKPOINT");
        return (await life.sql(primary, "SELECT wal_status FROM pg_replication_slots")) === "lost";
      });
      const commands = await commandsOfWarning(life, "has invalidated");
      expect(commands).toEqual(["slot remove cdc", "slot add cdc --database shop"]);
      await life.sql(primary, "SELECT pg_drop_replication_slot('cdc')");
      expect(await commandsOfWarning(life, "is gone")).toEqual(commands);
      await life.command("config", "reset", "max_slot_wal_keep_size");
      for (const command of commands) await life.command(...command.split(" "));
      await life.seen("the warning has ended", ({ warnings }) =>
        warnings.every(({ code }) => code !== "slot-lost"),
      );
    });
  },
);
