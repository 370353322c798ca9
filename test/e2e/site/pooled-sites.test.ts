/** The poolers of two linked sites: those of the site that follows serve reads, and no writer stays with them. */
import { expect } from "bun:test";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const READER = { database: `${APP.database}_ro` };

async function expectOnlyReads(site: Site, count: number): Promise<void> {
  for (const member of site.cluster.members) {
    const read = () => through(site, member, "SELECT count(*) FROM t", READER);
    await site.until(
      `the pooler of ${member.name} serves reads`,
      async () => (await read()).stdout === String(count),
    );
    expect((await through(site, member, "INSERT INTO t VALUES (0)")).stderr).toContain(
      "read-only transaction",
    );
  }
  const { warnings } = await site.seen("all say so", ({ members }) =>
    members.every(({ pooler }) => pooler?.state === "read-only"),
  );
  expect(warnings.map(({ code }) => code)).not.toContain("pooler-failing");
}

describeStory(
  "two linked sites with poolers",
  () => new TwoSites(2, (hosts) => makePooledCluster(2, hosts)),
  (part) => {
    part("the site that follows serves reads", async (sites) => {
      const { first, second } = sites;
      await Promise.all([bringUpPooled(first, first.name), second.form(second.name)]);
      expect((await through(first, first.anyMember, "CREATE TABLE t AS SELECT 1 AS n")).stderr).toBe("");
      await second.command(...(await sites.invitation()));
      await sites.untilSettled();
      await expectOnlyReads(second, 1);
      await untilPooled(first);
    });

    part("a handover waits for no transaction for ever, and sends writers away", async (sites) => {
      const { first, second } = sites;
      const writer = new OpenSession(first.anyMember);
      await writer.begin();
      const { reign } = await first.seen("a pooler reports its client", ({ members }) =>
        members.some(({ pooler }) => (pooler?.clients ?? 0) > 0),
      );
      const held = await first.run("site", "handover");
      expect(held.stderr).toContain(wording("did-not-end-within"));
      expect(held.stderr).toContain(
        wording("that-use-these-servers", reign?.primary, wording("lose-their-sessions")),
      );
      await writer.ask("COMMIT");
      expect(writer.hasEnded).toBe(false);

      await first.command("site", "handover");
      await first.until("the writer is sent away", async () => writer.hasEnded);
      await writer.end();
      expect(await sites.untilSettled()).toBe(second);
      await untilPooled(second);
      expect((await through(second, second.anyMember, "INSERT INTO t VALUES (2)")).stderr).toBe("");
      await expectOnlyReads(first, 2);
    });

    part("the link and the poolers outlive a new CA on each site", async (sites) => {
      const { first, second } = sites;
      for (const site of sites.sites) await site.command("certificates", "rotate-authority");
      await expectOnlyReads(first, 2);
      await second.command("site", "handover");
      expect(await sites.untilSettled()).toBe(first);
      await untilPooled(first);
    });
  },
  NamespaceNetwork.refusal() ?? whyNoPgBouncer(),
);
