/** `make picture`: takes the README's picture of the console, on a real cluster that has just lost its primary's PostgreSQL and healed. */
import { join } from "node:path";
import { OWN_BACKUPS } from "../backup/backup-tools.ts";
import { withBrowser } from "../browser.ts";
import { ClusterLife } from "../cluster-life.ts";
import { ROOT } from "../source-tree.ts";
import { wording } from "../wording/wording.ts";
import { furnish } from "./furnish.ts";
import { linkOf, newTab } from "./open-console.ts";

const PICTURE = "docs/console.png";

const life = new ClusterLife(OWN_BACKUPS.makeCluster());
try {
  await furnish(life);
  const former = await life.primary();
  life.cluster.killPostmaster(former);
  const primary = await life.successorOf(former);
  await life.untilWhole();
  await life.seen("no warning is left", ({ warnings }) => warnings.length === 0);
  await withBrowser(async (browser) => {
    const page = await newTab(browser, {
      viewport: { width: 1280, height: 1070 },
      deviceScaleFactor: 1.5,
      reducedMotion: "reduce",
    });
    await page.goto(await linkOf(life, primary));
    for (const shown of [wording("outcomes-takes-over"), "Downtime:", "free"])
      await page.getByText(shown).first().waitFor();
    await page.screenshot({ path: join(ROOT, PICTURE) });
  });
  console.log(`picture: ${PICTURE}`);
} finally {
  await life.remove();
}
