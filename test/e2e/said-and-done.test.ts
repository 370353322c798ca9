/** What a real cluster says is compared with what happened, and its advice is followed. */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import type { ExplanationDocument, FailoverDocument } from "../../src/api/failover/failover-documents.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { followAdvice } from "../support/follow-advice.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";

/** Several times as long as the rest of a change of the primary. */
const HOLD_MS = 2_500;

const SETTERS = [
  "config set work_mem=17MB wal_level=logical --restart",
  "config reset maintenance_work_mem",
  "config drift correct",
  "topology set --on-quorum-loss block",
  "member set m2 --zone a",
  "member promote-voter m2",
  "role set app --login",
  "role password app --none",
  "database set shop --owner app",
  "database grant shop select --on tables --in public --to app",
  "publication set shop everything --all-tables",
  "slot add nightly",
  "hba reset",
];

async function hintOf(life: ClusterLife, code: string): Promise<string> {
  const { warnings } = await life.seen(`the warning ${code}`, (seen) =>
    seen.warnings.some((each) => each.code === code),
  );
  return warnings.find((each) => each.code === code)?.hint ?? "";
}

function untilWithout(life: ClusterLife, code: string): Promise<unknown> {
  return life.seen(`no warning ${code}`, ({ warnings }) => warnings.every((each) => each.code !== code));
}

/** The history's pause is of the size of the writer's longest silence during `change`. */
async function expectPauseAsFelt(life: ClusterLife, change: () => Promise<void>): Promise<void> {
  await life.untilWritesGoOn();
  const former = await life.primary();
  const fromMs = realClock.nowMs();
  await change();
  const successor = await life.successorOf(former);
  await life.untilWritesGoOn();
  const feltMs = life.ledger.longestCommitGapMs(fromMs, realClock.nowMs());
  const told = async () => (await successor.api.get<FailoverDocument[]>("/v1/history"))[0];
  await life.until("the history has the pause", async () => (await told())?.pauseMs != null);
  const pauseMs = (await told())?.pauseMs ?? 0;
  process.stdout.write(`the writer waited ${Math.round(feltMs)} ms, and the history says ${pauseMs} ms\n`);
  expect(pauseMs).toBeWithin(feltMs / 2, feltMs * 2);
}

describeLife(
  "what is said",
  () => makeCluster(3),
  (part) => {
    part("status advises the command that creates PostgreSQL", async (life) => {
      await life.form();
      await followAdvice(life.cluster.member("m1"), (await life.now()).writableReason ?? "");
      await life.untilWhole();
    });

    part("a value can be set again", async (life) => {
      for (const line of SETTERS) {
        await life.command(...line.split(" "));
        await life.untilWhole();
        await life.command(...line.split(" "));
      }
      expect(await life.command("member", "list")).toMatch(/^m2 .* zone a$/m);
    });

    part("config diff has each member's values of ALTER SYSTEM, also before a reload", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is no standby");
      await life.sql(standby, "ALTER SYSTEM SET temp_buffers = '9MB'");
      const diff = await life.command("config", "diff");
      expect(diff).toBe(`${wording("alter-system-has-set", standby.name, "temp_buffers", "9MB")}\n`);
      await life.sql(standby, "ALTER SYSTEM RESET temp_buffers");
    });

    part("a primary that ALTER SYSTEM made read-only is a warning, whose advice helps", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "ALTER SYSTEM SET default_transaction_read_only = on");
      await life.command("member", "reload", primary.name);
      const isWritable = async () => (await life.sql(primary, "CREATE TEMP TABLE t ()")) === "";
      await life.until("writes are refused", async () => !(await isWritable()));
      const hint = await hintOf(life, "read-only-by-default");
      expect(await life.sql(primary, /ALTER SYSTEM [^,]+/.exec(hint)?.[0] ?? hint)).toBe("");
      await followAdvice(primary, hint);
      await life.until("writes are accepted", isWritable);
      await untilWithout(life, "read-only-by-default");
    });

    part("so is one that its configuration or a database makes read-only; a role is advice", async (life) => {
      const primary = await life.primary();
      await life.command("config", "set", "default_transaction_read_only=on");
      await followAdvice(primary, await hintOf(life, "read-only-by-default"));
      await untilWithout(life, "read-only-by-default");
      await life.sql(primary, "ALTER ROLE app SET default_transaction_read_only = on");
      const { warnings } = await life.seen("the advice", ({ advice }) =>
        advice.some(({ text }) => text.includes("role app")),
      );
      expect(warnings.map(({ code }) => code)).not.toContain("read-only-by-default");
      await life.sql(primary, "ALTER ROLE app RESET default_transaction_read_only");
      await life.sql(primary, "CREATE DATABASE past");
      await life.sql(primary, "ALTER DATABASE past SET default_transaction_read_only = on");
      await followAdvice(primary, await hintOf(life, "read-only-by-default"));
      await untilWithout(life, "read-only-by-default");
    });

    part("a value that ALTER SYSTEM overrides fails, and restarts nobody", async (life) => {
      const primary = await life.primary();
      const started = () => life.sql(primary, "SELECT pg_postmaster_start_time()");
      const before = await started();
      await life.command("config", "drift", "report");
      await life.sql(primary, "ALTER SYSTEM SET max_files_per_process = 800");
      const { exitCode, stderr } = await life.ask(
        primary,
        "config",
        "set",
        "max_files_per_process=900",
        "--restart",
      );
      expect(exitCode).toBe(5);
      expect(stderr).toContain(
        wording(
          "not-in-force-is-not-in-force-on",
          "max_files_per_process",
          primary.name,
          wording("alter-system"),
        ),
      );
      expect(await started()).toBe(before);
      await life.sql(primary, "ALTER SYSTEM RESET max_files_per_process");
      await life.command("config", "reset", "max_files_per_process");
      await life.command("config", "drift", "correct");
    });

    part(
      "explain names the unlogged tables, which a restart keeps and a switchover empties",
      async (life) => {
        const primary = await life.primary();
        for (let number = 10; number < 22; number += 1)
          await life.sql(primary, `CREATE UNLOGGED TABLE t${number} AS SELECT 1`, "shop");
        expect(await life.command("explain")).toMatch(
          wordingLike(
            "empties-these-unlogged-tables-alter-table-set",
            regex`shop\.public\.t10, .*t19${wording("price-and-more", "2")}`,
          ),
        );
        expect((await life.ask(primary, "restart", primary.name)).stderr).toContain(
          wording("stays-primary-so-that"),
        );
        expect(await life.sql(primary, "SELECT count(*) FROM t10", "shop")).toBe("1");
        await life.untilWhole();
        await life.command("switchover");
        await life.untilWhole();
        expect(await life.sql(await life.primary(), "SELECT count(*) FROM t10", "shop")).toBe("0");
        await life.until("the history names them", async () =>
          /LOSS\n.* unlogged rows\n/.test(await life.command("history", "list")),
        );
      },
    );

    part("the advice for a logical slot that stayed behind makes one of its kind", async (life) => {
      const former = await life.primary();
      await life.sql(former, 'CREATE DATABASE "my $hop"');
      const slot = "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')";
      expect(await life.sql(former, slot, "'my $hop'")).toContain("cdc");
      await life.command("switchover");
      const primary = await life.successorOf(former);
      const hint = await hintOf(life, "slot-unused");
      expect(await life.sql(former, /SELECT \S+/.exec(hint)?.[0] ?? hint)).toBe("");
      await followAdvice(primary, hint);
      const made = "SELECT database, plugin FROM pg_replication_slots WHERE slot_name = 'cdc'";
      expect(await life.sql(primary, made)).toBe("my $hop|test_decoding");
      await untilWithout(life, "slot-unused");
    });

    part("the pause of a switchover includes a slow shutdown", async (life) => {
      await life.untilWhole();
      await life.startWriting();
      const primary = await life.primary();
      const writer = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'";
      const pid = Number(await life.sql(primary, writer));
      await expectPauseAsFelt(life, async () => {
        process.kill(pid, "SIGSTOP");
        await life.command("switchover", "--no-wait");
        await life.until("the shutdown has begun", async () => (await life.sql(primary, "SELECT 1")) !== "1");
        await realClock.sleep(HOLD_MS);
        if (existsSync(`/proc/${pid}`)) process.kill(pid, "SIGCONT");
      });
      await life.untilWhole();
    });

    part("a dead primary that is not replaced is told by explain, and counts in the pause", async (life) => {
      const primary = await life.primary();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is no standby");
      await life.command("pause", "--reason", "drill");
      await expectPauseAsFelt(life, async () => {
        await life.cluster.killEverything(primary);
        await life.seen("the leader holds", ({ decision }) => decision?.reason === "paused");
        const explain = () => standby.api.get<ExplanationDocument>("/v1/explain");
        await life.until("explain knows", async () => (await explain()).reason === "paused");
        const { sentence, wayOut, unlogged } = await explain();
        expect(sentence).toMatch(
          regex`^${wording("not-writable-now")}.* ${wording("describe-explanation-no-automatic-failover")}`,
        );
        expect(unlogged?.count).toBe(12);
        await realClock.sleep(HOLD_MS);
        await followAdvice(standby, wayOut ?? "");
      });
      await life.expectNothingLost();
    });
  },
);
