/** A new cluster that finds the backups of an earlier one in its directory: Chromium and `backup list`. */
import { expect } from "bun:test";
import { join } from "node:path";
import { withBackupDirectory } from "../../support/backup/backup-tools.ts";
import { whyNoBrowser } from "../../support/browser.ts";
import { ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { visit } from "../../support/console/open-console.ts";
import { headline, onConsole } from "../../support/console/use-console.ts";

const makeSingleMember = () => withBackupDirectory(makeCluster(1));
const backupsOf = ({ cluster }: ClusterLife) => join(cluster.root, "backups");

describeLife(
  "a cluster with the backup directory of an earlier one",
  makeSingleMember,
  (part) => {
    part("lists that cluster's backup as another cluster's, and not as verified", async (life) => {
      const earlier = new ClusterLife(makeSingleMember());
      try {
        await earlier.bringUp("orders");
        await earlier.command("backup", "create");
        const copy = Bun.spawnSync(["cp", "-a", `${backupsOf(earlier)}/.`, backupsOf(life)]);
        expect(copy.stderr.toString()).toBe("");
      } finally {
        await earlier.remove();
      }
      await life.bringUp("orders");
      await life.command("backup", "create");
      const listed = await life.command("backup", "list");
      expect(listed).toMatch(/ full, other cluster .* - .*\n.* full .* yes /);
      await onConsole(life, await life.primary(), async (page) => {
        await visit(page, "Backups");
        expect(await page.getByRole("row", { name: "other cluster" }).textContent()).not.toContain("yes");
        expect(await page.getByRole("row", { name: "yes" }).count()).toBe(1);
      });
    });

    part("names in its headline the role that cannot be applied", async (life) => {
      const primary = await life.primary();
      await life.command("role", "set", "app", "--member-of", "missing", "--no-wait");
      await onConsole(life, primary, (page) => headline(page, "The role app differs from the spec."));
    });
  },
  whyNoBrowser(),
);
