/**
 * The sample output of docs/guide/operations.md and docs/guide/troubleshooting.md, and the recipes that move a member's data to another disk while an
 * application writes. daily-work.test.ts runs the commands in the tables.
 */
import { expect } from "bun:test";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { wording } from "../support/wording/wording.ts";
import { makeM1Primary } from "./runner/example-data.ts";
import { answerOf, expectSound, threeOf, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";
import { newPassword } from "./runner/terminal.ts";

const page = new Page("docs/guide/operations.md", "docs/guide/troubleshooting.md");
const disks = new Page("docs/guide/operations.md", "docs/reference/cluster-changes.md");
/** A member may be applying a change just then. */
const REASON = / {2,}(?:serving|streaming|configuring)$/;
/** On a busy host, a part of the impact may not be collected in time. */
const UNKNOWN = /^.* is not known\b.*$/;
const MOVED = "/mnt/large/postgresql/orders";

const mountDisk = (host: DebianHost) =>
  succeed(host, "mkdir /mnt/large && mount -t tmpfs -o mode=755 large /mnt/large");
const clonesOf = (host: DebianHost, dataDirectory: string) =>
  succeed(host, `grep -c supervisor.clone.started ${dataDirectory}.guacamole/supervisor.log; true`);

async function expectOnLargeDisk(story: ManualHosts, host: DebianHost): Promise<void> {
  await expectSound(story);
  await story.untilWhole();
  expect(await story.sql(host, "SHOW data_directory")).toBe(MOVED);
}

describeManual(import.meta.path, {}, (part) => {
  part("m2 becomes the primary", async (story) => {
    await story.startCluster();
    await story.untilWhole();
    await page.session("status", story.hosts, { varying: [REASON] });
    await page.session("switchover", story.hosts, { varying: [UNKNOWN] });
    expect((await untilAllStream(story)).name).toBe("m2");
  });

  part("a role owns its database", async (story) => {
    await story.untilWhole();
    await page.session("role", story.hosts, { answers: newPassword("only-for-the-samples") });
    const owner = "SELECT datdba::regrole FROM pg_database WHERE datname = 'orders'";
    await untilEachSays(story, owner, "app");
  });

  part("a standby's host is down", async (story) => {
    const { m3 } = threeOf(story);
    await m3.cutPower();
    await story.seen("commits wait for m1 alone, and both warnings are raised", ({ reign, warnings }) => {
      const codes = warnings.map(({ code }) => code);
      return (
        reign?.cohort.standbys.length === 1 &&
        codes.includes("no-failover") &&
        warnings.some(({ code, text }) => code === "member-unreachable" && text.includes("failed: "))
      );
    });
    await page.session("member-down", story.hosts, { varying: [REASON] });
    await m3.boot();
    await story.untilWhole();
  });

  part("the primary's host is lost, and the history says so", async (story) => {
    const { m1, m2 } = threeOf(story);
    await story.untilNoWarning(/no-failover/);
    await m2.cutPower();
    await story.seen("a failover", ({ reign }) => reign !== null && reign.primary !== "m2");
    await m2.boot();
    await story.untilWhole();
    const open = [wording("failover-steps-not-known"), wording("whether-commit-is-lost")];
    await story.until("its history is complete", async () => {
      const shown = await succeed(m1, "guacamole history show 2");
      return shown.includes(wording("everybody-streams")) && !open.some((words) => shown.includes(words));
    });
    // Either standby may win, and the bars are as long as the steps took.
    await page.session("history", story.hosts, { varying: [/\bm[13]\b/, /(?<= )[#.]+(?= )/] });
  });

  part("a pause keeps the cluster from failing over", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await succeed(m1, "guacamole switchover m2");
    await story.untilWhole();
    await page.inline("guacamole pause --reason", m1);
    await m2.cutPower();
    await story.seen(
      "the failover waits, and m2 is missed",
      ({ decision, warnings }) =>
        Boolean(decision?.wayOut) && warnings.some(({ code }) => code === "member-unreachable"),
    );
    await page.session("blocked", story.hosts);
    for (const host of [m1, m3]) expect(await answerOf(host, "SELECT pg_is_in_recovery()")).toBe("t");
    await page.inline("guacamole resume", m1);
    await untilAllStream(story, [m1, m3]);
    await m2.boot();
    await story.untilWhole();
  });

  part("a parameter waits for a restart", async (story) => {
    await succeed(story.host("m1"), "guacamole switchover m2");
    await story.untilWhole();
    await page.session("pending-restart", story.hosts);
    await untilEachSays(story, "SHOW max_connections", "100");
    await page.session("rolling-restart", story.hosts, { varying: [UNKNOWN] });
    await untilEachSays(story, "SHOW max_connections", "300");
  });

  part(
    "the primary's data moves behind a link without a clone, and a later clone stays there",
    async (story) => {
      const { m1 } = threeOf(story);
      await story.untilWhole();
      await makeM1Primary(story);
      await story.startLedger();
      await mountDisk(m1);
      const clones = await clonesOf(m1, story.dataDirectory);
      await disks.run("larger-disk", m1);
      await expectOnLargeDisk(story, m1);
      expect(await clonesOf(m1, story.dataDirectory)).toBe(clones);
      await disks.inline("rm -r /var/lib/postgresql/orders.old", m1);
      await succeed(m1, "guacamole member reinit m1 --yes");
      await expectOnLargeDisk(story, m1);
      expect(await succeed(m1, `readlink ${story.dataDirectory}`)).toBe(`${MOVED}\n`);
    },
  );

  part("a member gets another data-dir without a clone", async (story) => {
    const { m2 } = threeOf(story);
    await mountDisk(m2);
    const clones = await clonesOf(m2, story.dataDirectory);
    await disks.run("copy-data-dir", m2);
    addKeys(m2, disks.code("[postgres] data-dir = ").replace("] ", "]\n"));
    await disks.run("use-data-dir", m2);
    await expectOnLargeDisk(story, m2);
    expect(await clonesOf(m2, MOVED)).toBe(clones);
  });
});
