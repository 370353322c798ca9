/** A site is unlinked while it is away, comes back, and is made a cluster of its own. */
import { expect } from "bun:test";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const rivalIn = ({ warnings }: ClusterDocument) =>
  warnings.find(({ code }) => code === "unlinked-site-writes")?.text;

async function promote(site: Site): Promise<void> {
  let token: string | undefined;
  await site.until("it names the loss", async () => {
    token = /--accept-loss\s+([\w:]+)/.exec((await site.run("site", "promote", "--yes")).stderr)?.[1];
    return token !== undefined;
  });
  await site.command("site", "promote", "--accept-loss", token ?? "");
}

describeStory(
  "a site that is unlinked",
  () => new TwoSites(2),
  (part) => {
    part("has first taken the other site's weaker rules, and said so", async (sites) => {
      const { first, second } = sites;
      await Promise.all([first.bringUp(first.name, { requireTls: false }), second.form(second.name)]);
      const { exitCode, stderr } = await second.run(...(await sites.invitation()));
      expect(exitCode).toBe(0);
      expect(stderr).toContain("guacamole hba change 3 hostssl");
      await sites.untilSettled();
    });

    part("stops its primary when it comes back", async (sites) => {
      const { first, second } = sites;
      sites.cutApart();
      await promote(second);
      await second.command("site", "unlink", "--yes");
      expect((await first.now()).isWritable).toBe(true);
      sites.network.mend();
      await first.seen(
        "it has given way, and gets nothing",
        ({ site, members }) =>
          site?.role === "standby" &&
          site.problem?.includes("pg_hba.conf") === true &&
          members.every(({ role }) => role !== "primary"),
      );
      await second.seen("it writes alone", (seen) => seen.isWritable && rivalIn(seen) === undefined);
    });

    part("cannot stop the other by a promotion, which is a warning there", async ({ first, second }) => {
      await promote(first);
      const seen = await second.seen(
        "it warns",
        (each) => rivalIn(each)?.includes(wording("has-primary-of-its-own")) === true,
      );
      expect(seen.isWritable).toBe(true);
      await first.seen("it writes", ({ isWritable }) => isWritable);
    });

    part("is independent once both have unlinked and confirmed", async ({ first, sites }) => {
      await first.command("site", "unlink", "--yes");
      for (const site of sites)
        await site.seen(
          "it warns",
          (seen) => rivalIn(seen)?.includes(wording("has-removed-link-too")) === true,
        );
      for (const site of sites) {
        await site.command("confirm", "unlinked-site");
        await site.seen("it is calm", (seen) => seen.isWritable && rivalIn(seen) === undefined);
      }
    });
  },
  NamespaceNetwork.refusal(),
);
