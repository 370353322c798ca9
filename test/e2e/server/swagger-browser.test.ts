/**
 * Swagger UI as a person meets it: a real browser opens a member's address, finds the way, shows a token, and tries things
 * out.
 */

import { expect } from "bun:test";
import type { Locator, Page } from "playwright-core";
import { listen, whyNoBrowser, withBrowser } from "../../support/browser.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { wording } from "../../support/wording/wording.ts";

describeLife(
  "Swagger UI in a browser",
  () => makeCluster(1),
  (part) => {
    part("opens from the member's address, is complete, and executes requests", async (life) => {
      await life.form("orders");
      const origin = `https://127.0.0.1:${life.cluster.member("m1").apiPort}`;
      await withBrowser(async (browser) => {
        const page = await browser.newPage({ ignoreHTTPSErrors: true });
        page.setDefaultTimeout(WAIT_MS_MAX);
        expect((await page.goto(origin))?.status()).toBe(503);
        const complaints = listen(page, origin);
        await page.click("a[href='/swagger']");
        await page.waitForSelector(".opblock-tag");
        // The frame is the plugin's, which alone writes this tag.
        expect(await page.getAttribute("meta[name='og:description']", "content")).toBe(
          wording("api-of-this-cluster"),
        );
        expect(await page.locator(".opblock").count()).toBe(0);
        // Of a long page only what is in sight exists.
        for (const group of ["cluster", "members"]) await page.click(`.opblock-tag[data-tag="${group}"]`);
        await page.waitForSelector(".opblock");
        expect(complaints).toEqual([]);

        const read = operation(page, "get", "/v1/cluster");
        expect(await execute(read)).toContain("401");
        await page.click("button.authorize");
        await page.fill(".auth-container input", life.token);
        await page.click(".auth-btn-wrapper button.authorize");
        await page.click(".btn-done");
        expect(await execute(read)).toContain('"name": "orders"');

        // The examples, as they stand: of a cluster that has more members than this one.
        const topology = operation(page, "patch", "/v1/topology");
        expect(await execute(topology)).toContain(wording("is-more-than-number", "2", "0"));
        const member = operation(page, "patch", "/v1/members/{name}");
        expect(await execute(member)).toContain(wording("read-snapshot-members-are", "m1"));
        await member.getByPlaceholder("name").fill("m1");
        expect(await execute(member)).toContain('"zone": "a"');
        // The browser itself tells of answers that are refusals.
        expect(complaints.filter((each) => !/status of 4\d\d/.test(each))).toEqual([]);
      });
    });
  },
  whyNoBrowser(),
);

function operation(page: Page, method: string, path: string): Locator {
  return page.locator(`.opblock-${method}`, { has: page.locator(`[data-path="${path}"]`) });
}

/** Sends what stands there. @returns the answer, as it is shown. */
async function execute(shown: Locator): Promise<string> {
  if (!(await shown.locator(".opblock-body").isVisible())) {
    await shown.locator(".opblock-summary-control").click();
    await shown.locator(".try-out__btn").click();
  } else {
    await shown.locator(".btn-clear").click();
  }
  await shown.locator("button.execute").click();
  return (await shown.locator(".live-responses-table .response").textContent()) ?? "";
}
