/** The recipes that move a member's data to another disk, while an application writes. */
import { expect } from "bun:test";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { expectSound, threeOf } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/operations.md", "docs/reference/cluster-changes.md");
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
  part(
    "the primary's data moves behind a link without a clone, and a later clone stays there",
    async (story) => {
      const { m1 } = threeOf(story);
      await story.startCluster();
      await story.startLedger();
      await mountDisk(m1);
      const clones = await clonesOf(m1, story.dataDirectory);
      await page.run("larger-disk", m1);
      await expectOnLargeDisk(story, m1);
      expect(await clonesOf(m1, story.dataDirectory)).toBe(clones);
      await page.inline("rm -r /var/lib/postgresql/orders.old", m1);
      await succeed(m1, "guacamole member reinit m1 --yes");
      await expectOnLargeDisk(story, m1);
      expect(await succeed(m1, `readlink ${story.dataDirectory}`)).toBe(`${MOVED}\n`);
    },
  );

  part("a member gets another data-dir without a clone", async (story) => {
    const { m2 } = threeOf(story);
    await mountDisk(m2);
    const clones = await clonesOf(m2, story.dataDirectory);
    await page.run("copy-data-dir", m2);
    addKeys(m2, page.code("[postgres] data-dir = ").replace("] ", "]\n"));
    await page.run("use-data-dir", m2);
    await expectOnLargeDisk(story, m2);
    expect(await clonesOf(m2, MOVED)).toBe(clones);
  });
});
