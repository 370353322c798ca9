/** The console as a person meets it: Chromium on a real cluster, by day and in a bad night. */

import { expect } from "bun:test";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { whyNoBrowser, withBrowser } from "../../support/browser.ts";
import { describeLife } from "../../support/cluster-life.ts";
import { furnish } from "../../support/console/furnish.ts";
import { judgePage } from "../../support/console/judge-page.ts";
import { linkOf, newTab, originOf, visit } from "../../support/console/open-console.ts";
import {
  card,
  confirm,
  headline,
  judgeScreens,
  onConsole,
  press,
  standbyOf,
} from "../../support/console/use-console.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const MARKUP = `<img src=x onerror=alert(1)><b>${"long".repeat(30)}`;

describeLife(
  "the console in a browser",
  OWN_BACKUPS.makeCluster,
  (part) => {
    part("a link signs in once; a token signs in with its scope, until it is revoked", async (life) => {
      await furnish(life);
      await life.startWriting();
      const member = await life.primary();
      await withBrowser(async (browser) => {
        const link = await linkOf(life, member);
        const first = await newTab(browser);
        await first.goto(link);
        await first.locator(".verdict").getByText(wording("writes-are-accepted")).waitFor();
        expect(first.url()).toBe(`${originOf(member)}/console`);
        await first.reload();
        await first.getByRole("button", { name: wording("switch-over") }).waitFor();
        // Neither a used link nor an answer that is lost ends the tab's session.
        await first.goto(link);
        await first.getByText("guacamole console").waitFor();
        await first.route("**/v1/console/session", (route) => route.abort(), { times: 1 });
        await first.reload();
        await first.getByRole("button", { name: wording("switch-over") }).waitFor();
        expect(await first.context().cookies()).toEqual([]);
        await first.getByRole("button", { name: wording("sign-out") }).click();
        await first.getByText(wording("you-are-signed-out")).waitFor();

        const page = await newTab(browser);
        await page.goto(link);
        await page.getByRole("status").getByText("guacamole console").waitFor();
        expect(await judgePage(page)).toEqual([]);
        const { id, token } = JSON.parse(
          await life.command("token", "create", "ann", "--scope", "viewer", "-o", "json"),
        );
        await page.getByLabel(wording("paste-api-token")).fill(` ${token} `);
        await page.keyboard.press("Enter");
        await page.getByText(wording("frame-may-only-read")).waitFor();
        await card(page, member).waitFor();
        expect(
          await page
            .getByRole("button", {
              name: new RegExp(
                regex`${wording("switch-over")}|restart|Maintenance|${wording("pause-failover")}`,
                "i",
              ),
            })
            .count(),
        ).toBe(0);
        expect(await page.evaluate("JSON.stringify([sessionStorage, localStorage])")).not.toContain(token);
        await life.command("token", "revoke", id);
        await page.getByRole("heading", { name: wording("sign-in") }).waitFor();
        expect(await page.content()).not.toContain("orders");
      });
    });

    part("it follows a failover, and then tells of it", async (life) => {
      const former = await life.primary();
      await onConsole(life, await standbyOf(life), async (page) => {
        await card(page, former).getByText("primary", { exact: true }).waitFor();
        await life.cluster.killEverything(former);
        const next = await life.successorOf(former);
        await card(page, next).getByText("primary", { exact: true }).waitFor();
        await card(page, former).getByText("unreachable").waitFor();
        await page
          .getByRole("row", { name: `${next.name}${wording("console-hears")}` })
          .getByText("no", { exact: true })
          .waitFor();
        await page.locator(".lines g").nth(1).waitFor({ state: "detached" });
        const [left, right] = await Promise.all(
          [next, former].map((each) => card(page, each).evaluate((item) => Reflect.get(item, "offsetLeft"))),
        );
        expect(left).toBeLessThan(right);
        await life.cluster.start(former);
        await card(page, former).getByText(`${next.name}, synchronously`).waitFor();

        await visit(page, "History");
        await page
          .getByText(
            wording(
              "history-primary-from",
              "Failover",
              `${former.name}${wording("history-primary-to", next.name)}`,
            ),
          )
          .click();
        await page.getByRole("heading", { name: "Evidence" }).waitFor();
        await page.getByText(wording("commits-acknowledged")).waitFor();
        await judgeScreens(page);
      });
    });

    part("a switchover by keyboard, whose first answer is lost, happens once", async (life) => {
      const before = await life.untilWhole();
      const target = (await life.standbys())[1] as LocalMember;
      await onConsole(life, await life.primary(), async (page) => {
        await card(page, target).getByText("synchronously").waitFor();
        await page
          .getByRole("button", { name: wording("switch-over") })
          .and(page.locator(":enabled"))
          .focus();
        await page.keyboard.press("Enter");
        const dialog = page.getByRole("dialog");
        await dialog.getByRole("radio", { name: target.name }).focus();
        await page.keyboard.press("Space");
        await dialog.getByText(`guacamole switchover ${target.name}`).waitFor();
        await dialog.getByText(regex`^${wording("writes-stop-for-about")}`).waitFor();
        expect(await judgePage(page)).toEqual([]);

        await page.route(
          "**/v1/switchover",
          async (route) => {
            const headers = route.request().headers();
            await fetch(route.request().url(), {
              method: "POST",
              headers,
              body: route.request().postData(),
              tls: { rejectUnauthorized: false },
            });
            await route.abort();
          },
          { times: 1 },
        );
        await dialog.locator("button[type=submit]:enabled").focus();
        await page.keyboard.press("Enter");
        await dialog.getByText(wording("it-is-not-known-whether")).waitFor();
        await dialog.getByRole("button", { name: wording("send-it-again") }).press("Enter");
        await dialog.getByText(wording("is-primary", target.name)).waitFor();
        expect(await life.sql(target, "select pg_is_in_recovery()")).toBe("f");
        await page.keyboard.press("Escape");
        await card(page, target).getByText("primary", { exact: true }).waitFor();
      });
      expect((await life.untilWhole()).switchoverCount).toBe(before.switchoverCount + 1);
      expect((await life.trail(target)).map(({ request }) => request)).toContain(
        "POST /v1/switchover (console)",
      );
      await life.expectNothingLost();
    });

    part(
      "while writes stand still it says since when, why, and what helps; text stays text",
      async (life) => {
        await life.untilWhole();
        const former = await life.primary();
        await onConsole(life, await standbyOf(life), async (page) => {
          await press(page, wording("now-screen-pause-failover"));
          await page.getByRole("textbox", { name: "Reason" }).fill(MARKUP);
          await confirm(page, wording("outcome-automatic-failover-is-paused"));
          await life.cluster.killEverything(former);
          await headline(page, wording("writes-are-not-accepted"));
          const verdict = page.locator(".verdict");
          await verdict.getByText(/since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d [+-]\d\d:\d\d/i).waitFor();
          await verdict.locator("code", { hasText: "guacamole resume" }).waitFor();
          expect(await page.locator(".attention bdi").textContent()).toBe(MARKUP);
          expect(await page.locator("main img, main b").count()).toBe(0);
          expect(await judgePage(page)).toEqual([]);
          await press(page, "Resume");
          await confirm(page, wording("automatic-failover-is-on"));
          await headline(page, `${former.name} is down. Writes continue.`);
          const failover = wording("history-primary-from", "Failover", former.name);
          await page.locator("section", { hasText: "Last failover" }).getByText(failover).waitFor();
          expect(await verdict.textContent()).not.toContain(failover);
        });
        await life.cluster.start(former);
        await life.untilWhole();
      },
    );

    part(
      "it shows no prediction that a loss has outdated, and no commits that it cannot see",
      async (life) => {
        const primary = await life.primary();
        const [first, second] = (await life.standbys()) as [LocalMember, LocalMember];
        await onConsole(life, first, async (page) => {
          const prediction = page.locator(".tiles > *", { hasText: `If ${primary.name} is lost` });
          await prediction.getByText("takes over").waitFor();
          await life.cluster.killEverything(second);
          await headline(page, `${second.name} is down. Writes continue.`);
          expect(await prediction.locator(".tile-value").textContent()).not.toContain("takes over");
          await prediction.getByText("No failover").waitFor();
          await life.cluster.start(second);
          await life.untilWhole();

          await life.cluster.killMemberProcess(primary);
          await headline(page, `${primary.name} is not responding. It is unknown whether writes continue.`);
          await page.locator(".tiles > *", { hasText: "Commits" }).getByText("Unknown").first().waitFor();
          expect(await judgePage(page)).toEqual([]);
          expect((await life.ask(first, "status", "--check")).stdout).toStartWith("WARNING: unknown whether");
          await life.cluster.start(primary);
          await headline(page, wording("writes-are-accepted"));
        });
      },
    );
  },
  whyNoBrowser(),
);
