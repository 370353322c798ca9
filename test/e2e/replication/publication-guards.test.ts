/** No slot is lost, no publication stops writers, and no dropped subscription fills its publisher, without a word. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LoneServer } from "../../support/replication/logical-consumers.ts";
import { wording } from "../../support/wording/wording.ts";

const inSales = async (life: ClusterLife, text: string) => life.sql(await life.primary(), text, "sales");
const WRITES =
  "UPDATE orders SET total = 1; UPDATE customers SET name = 'a'; DELETE FROM customers WHERE id < 0";
const DUTCH = ["publication", "set", "sales", "dutch", "--table", "customers where country = 'NL'"];
const CURE = 'ALTER TABLE "public"."customers" REPLICA IDENTITY FULL;';

const wordsOf = (line: string) =>
  [...line.matchAll(/'([^']*)'|"([^"]*)"|\S+/g)].map(([all, a, b]) => a ?? b ?? all);

function untilWarned(life: ClusterLife, code: string, ...parts: readonly string[]) {
  return life.seen(`${code}: ${parts.join(", ") || "none"}`, ({ warnings }) => {
    const told = warnings.filter((each) => each.code === code).map(({ text, hint }) => `${text} ${hint}`);
    return told.length === parts.length && parts.every((part) => told.join().includes(part));
  });
}

async function commandsOfWarning(life: ClusterLife, about: string): Promise<readonly string[]> {
  const isIt = ({ code, text }: { code: string; text: string }) =>
    code === "slot-lost" && text.includes(about);
  const { warnings } = await life.seen(`the slot ${about}`, (seen) => seen.warnings.some(isIt));
  return warnings.find(isIt)?.hint.match(/(?<='guacamole )[^']+/g) ?? [];
}

describeLife(
  "the guards of logical replication",
  () => makeCluster(1),
  (part) => {
    part(
      "the advice for an invalidated slot is the same after a drop with SQL, and it works",
      async (life) => {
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
        await life.command("slot", "remove", "cdc");
      },
    );

    part("the examples of the help and the manual leave the tables writable", async (life) => {
      await life.command("database", "set", "sales");
      await inSales(
        life,
        "CREATE TABLE orders (id int PRIMARY KEY, total int); CREATE TABLE customers (id int PRIMARY KEY, name text, country text)",
      );
      const help = (await life.command("publication", "set", "--help")).match(/(?<=^ +guacamole ).*/gm) ?? [];
      const manual = readFileSync(
        join(import.meta.dir, "../../../docs/guide/logical-replication.md"),
        "utf8",
      );
      const examples = [
        ...help,
        ...new Set(manual.match(/(?<=guacamole )publication set sales [^`\n]*/g)),
        ...(manual.match(/(?<=`)--table 'orders[^`]*/g) ?? []).map(
          (each) => `publication set sales more ${each}`,
        ),
      ];
      expect(examples).toHaveLength(6);
      for (const example of examples) {
        const { exitCode, stderr } = await life.ask(await life.primary(), ...wordsOf(example));
        expect([example, exitCode, stderr, await inSales(life, WRITES)]).toEqual([example, 0, "", ""]);
      }
      for (const name of ["orders", "more"]) await life.command("publication", "drop", "sales", name);
    });

    part(
      "dry runs and the change name the table and its cure, and status warns until that is run",
      async (life) => {
        expect(await life.command(...DUTCH, "--dry-run")).toContain(CURE);
        const file = join(life.cluster.root, "spec.yaml");
        writeFileSync(
          file,
          (await life.command("spec", "export")).replace(/(?<=operations:\W*)insert/, "update"),
        );
        expect((await life.ask(await life.primary(), "apply", "-f", file, "--dry-run")).stdout).toContain(
          CURE,
        );
        expect(await inSales(life, WRITES)).toBe("");

        await inSales(life, "SELECT pg_create_logical_replication_slot('reader', 'pgoutput')");
        const { exitCode, stderr } = await life.ask(await life.primary(), ...DUTCH);
        expect(exitCode).toBe(0);
        for (const words of [CURE, wording("publication-in-will-send", "also update, delete, truncate")])
          expect(stderr).toContain(words);
        expect(await inSales(life, WRITES)).toContain("cannot update");
        await untilWarned(life, "publication-stops-writes", CURE);
        expect(await inSales(life, `${CURE} ${WRITES}`)).toBe("");
        // Any declaration brings the next look forward.
        await life.command("database", "set", "reports");
        await untilWarned(life, "publication-stops-writes");
      },
    );

    part(
      "a slot that was left on a publisher goes when that is back, but not a later one of its name (L10)",
      async (life) => {
        const publisher = new LoneServer(life.binDirectory, join(life.cluster.root, "publisher"));
        const inReports = async (text: string) => life.sql(await life.primary(), text, "reports");
        try {
          const from = [
            "--from",
            `127.0.0.1:${publisher.port}/postgres`,
            "--user",
            "reader",
            "--tls",
            "disable",
          ];
          publisher.sql("CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data");
          for (const name of ["ours", "reused"]) {
            const table = `CREATE TABLE ${name} (id int PRIMARY KEY)`;
            publisher.sql(`${table}; CREATE PUBLICATION ${name} FOR TABLE ${name}`);
            await inReports(table);
            await life.command("subscription", "set", "reports", name, ...from, "--publication", name);
          }
          const ready = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate = 'r'";
          await life.until("both are copied", async () => (await inReports(ready)) === "2");
          publisher.sql("INSERT INTO ours VALUES (1); INSERT INTO reused VALUES (1)");
          await life.until(
            "both have the row",
            async () => (await inReports("SELECT count(*) FROM ours, reused")) === "1",
          );
          publisher.stop();
          for (const name of ["ours", "reused"]) {
            const { exitCode, stderr } = await life.ask(
              await life.primary(),
              "subscription",
              "drop",
              "reports",
              name,
            );
            expect([exitCode, stderr]).toEqual([
              0,
              expect.stringContaining(wording("subscription-in-is-dropped", `${name} on 127.0.0.1`)),
            ]);
          }
          expect(await inReports("SELECT count(*) FROM pg_subscription")).toBe("0");

          publisher.start("-c listen_addresses=''");
          // Another consumer reads a change from that slot, and is not connected when guacamole looks.
          publisher.sql("INSERT INTO reused VALUES (2)");
          publisher.sql(
            "SELECT count(*) FROM pg_logical_slot_get_binary_changes('reused', NULL, NULL, 'proto_version', '1', 'publication_names', 'reused'); CHECKPOINT",
          );
          publisher.stop();
          publisher.start();
          await untilWarned(life, "publisher-keeps-slot", wording("it-may-be-somebody-else"));
          expect(publisher.sql("SELECT slot_name FROM pg_replication_slots")).toBe("reused");
          await life.command("confirm", "left-slots");
          await untilWarned(life, "publisher-keeps-slot");
        } finally {
          publisher.stop();
        }
      },
    );
  },
);
