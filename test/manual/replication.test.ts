/** docs/reference/standbys.md, on five members that archive their WAL, while an application writes. */
import { expect } from "bun:test";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { regex, wording } from "../support/wording/wording.ts";
import { setUpBackups } from "./runner/backup-steps.ts";
import { archiveNow, ExampleTable, isUp, NEW_PASSWORD, PASSWORD, writersOf } from "./runner/example-data.ts";
import { runsPostgres, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/reference/standbys.md");
const RECEIVED = "/var/lib/received-wal";
const ordersOf = (story: ManualHosts) => new ExampleTable(story, "sales", "orders");
const RECEIVERS = `SELECT string_agg(host(client_addr), ' ' ORDER BY client_addr) FROM pg_stat_replication
  WHERE state = 'streaming'`;

const untilAnswer = (story: ManualHosts, host: DebianHost, question: string, answer: string) =>
  untilEachSays(story, question, answer, { hosts: [host] });

describeManual(import.meta.path, { members: 5, shared: ["/backup"] }, (part) => {
  part("m4 and m5 get their WAL from m3", async (story) => {
    const m1 = story.host("m1");
    await story.startCluster();
    await ordersOf(story).create();
    await setUpBackups(story);
    await m1.succeed("guacamole", "switchover", "m1");
    await story.startLedger();

    await page.run("cascade", m1);
    await untilAnswer(story, story.host("m3"), RECEIVERS, "10.0.0.4 10.0.0.5");
    await untilAnswer(story, m1, RECEIVERS, "10.0.0.2 10.0.0.3");
    await story.untilWhole();
    // It is made of the members' reports, which come a moment later.
    await story.until("the tree is shown", async () =>
      /^ {2}m3 .*\n {4}m4 .*\n {4}m5 /m.test(await page.inline("guacamole topology show", m1)),
    );
  });

  part("a preferred zone is set, and removed", async (story) => {
    const m1 = story.host("m1");
    await page.run("zone", m1);
    expect(await page.inline("guacamole topology show", m1)).toContain(wording("primary-should-be-in", "a"));
    expect(await page.inline("guacamole topology set --preferred-zone ''", m1)).not.toContain(
      wording("primary-should-be-in-it-returns"),
    );
  });

  part("a dropped table comes back from the delayed standby", async (story) => {
    const [m1, m4] = [story.host("m1"), story.host("m4")];
    await page.run("delay", m1);
    await untilAnswer(story, m4, "SHOW recovery_min_apply_delay", "4h");
    await ordersOf(story).fillTo(100);
    const fill = { "2027-01-31 14:04": await ordersOf(story).drop() };
    await archiveNow(story);
    await ordersOf(story).untilRows(0, [m4]);

    await page.run("replay", m1, { fill });
    await story.until("status says that m4 has arrived", async () =>
      (await page.inline("guacamole status", m1)).includes(wording("stays-at-chosen-moment")),
    );
    await page.run("copy-table", m4, { answers: { "Password for user app:": PASSWORD } });
    expect(await ordersOf(story).rowsOn(m1)).toBe(100);
    await page.run("continue", m4);
    await untilAnswer(story, m4, "SELECT current_setting('recovery_target_time')", "");
    await untilAnswer(story, m4, "SHOW recovery_min_apply_delay", "4h");

    await m1.succeed("guacamole", "topology", "set", "--apply-delay", "m4=0");
    await ordersOf(story).fillTo(101);
    await ordersOf(story).untilRows(101);
    await story.untilWhole();
  });

  part("a stopped member stays stopped through a reboot, and catches up", async (story) => {
    const [m1, m2] = [story.host("m1"), story.host("m2")];
    await succeed(m1, 'guacamole member stop m2 --reason "new disk"');
    expect(await isUp(m2)).toBe(false);
    await ordersOf(story).fillTo(200);
    await m2.reboot();
    await story.until("m2 is back, and still stopped", async () => {
      const members = (await story.seenBy(m2))?.members ?? [];
      return members.some(({ name, reason }) => name === "m2" && reason === "stopped-by-operator");
    });
    expect(await page.inline("guacamole status", m1)).toContain("new disk");
    expect(await runsPostgres(m2)).toBe(false);
    await story.untilWritesGoOn();
    await succeed(m1, "guacamole member start m2");
    await ordersOf(story).untilRows(200);
    await story.untilWhole();
  });

  part("the primary's host is switched off for maintenance, without a failover", async (story) => {
    const [m1, m2] = [story.host("m1"), story.host("m2")];
    await succeed(m1, "guacamole switchover m2");
    const { failoverCount } = await story.untilWhole();
    await succeed(m1, 'guacamole maintenance on m2 --reason "more memory"');
    expect(await isUp(m2)).toBe(false);
    expect((await story.now()).raft.leader).not.toBe("m2");
    await m2.powerOff();
    await story.untilWritesGoOn();
    await m2.boot();
    await succeed(m1, "guacamole maintenance off m2");
    await untilAnswer(story, m2, "SELECT status FROM pg_stat_wal_receiver", "streaming");
    expect(await story.untilWhole()).toMatchObject({ failoverCount });
  });

  part("each member keeps WAL for each other one", async (story) => {
    await page.run("member-slots", story.host("m1"));
    const kept =
      "SELECT count(restart_lsn), current_setting('max_slot_wal_keep_size') FROM pg_replication_slots";
    await untilEachSays(story, kept, "4|50GB");
  });

  part("a standby is cloned from the backup", async (story) => {
    const [m1, m5] = [story.host("m1"), story.host("m5")];
    const [cloned, notCloned] = [
      wording("backup-clone-watch-is-cloned-from-backup"),
      wording("is-not-cloned-from"),
    ];
    const clones = async () => {
      const logged = await m5.succeed("guacamole", "operation", "list", "--output", "json");
      return logged.match(new RegExp(regex`m5 (?:${cloned}|${notCloned})`, "g"));
    };
    await page.run("clone-once", m1);
    await page.run("clone-always", m1);
    await story.untilWhole();
    await m1.succeed("guacamole", "member", "reinit", "m5", "--yes");
    expect(await clones()).toEqual([`m5 ${cloned}`, `m5 ${cloned}`]);
    await ordersOf(story).untilRows(await ordersOf(story).rowsOn(m1));
    await story.untilWhole();
  });

  part("a backup tool goes on with the next primary, and misses no WAL", async (story) => {
    const tool = await story.addHost("tool", "10.0.0.9");
    await page.run("tool-slot", story.host("m1"), { answers: NEW_PASSWORD });
    await page.run("receive", tool, { only: "mkdir" });
    const receiving = page.start("receive", tool, {
      only: "pg_receivewal",
      answers: { "Password:": PASSWORD },
    });
    const untilReceived = async (): Promise<void> => {
      const primary = await story.primary();
      const isActive = "SELECT active FROM pg_replication_slots WHERE slot_name = 'nightly_backup'";
      await untilAnswer(story, primary, isActive, "t");
      await story.untilWritesGoOn();
      const file = await story.sql(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)");
      await story.until(`the tool has ${file}`, async () =>
        (await tool.succeed("ls", RECEIVED)).split("\n").includes(file),
      );
    };
    await untilReceived();
    await story.until("the list says that the tool could continue on every member", async () => {
      const listed = await page.inline("guacamole slot list", story.host("m1"));
      return listed.match(/^nightly_backup .* yes$/gm)?.length === story.hosts.length;
    });
    const former = await story.primary();
    await former.cutPower();
    await story.seen("another member is primary", ({ reign, isWritable }) => {
      return isWritable && reign?.primary !== former.name;
    });
    await untilReceived();
    await receiving.interrupt();
    expect(await writersOf(story)).toHaveLength(1);

    const files = (await tool.succeed("ls", RECEIVED)).match(/^[0-9A-F]{24}$/gm) ?? [];
    const numbers = [...new Set(files.map((name) => Number.parseInt(name.slice(16), 16)))];
    expect(numbers).toEqual(numbers.map((_, at) => (numbers[0] ?? 0) + at));
    await story.expectNothingLost();
  });
});
