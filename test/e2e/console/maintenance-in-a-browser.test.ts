/** The console's buttons for maintenance, and what it shows while members are down: Chromium on a real cluster. */
import { expect } from "bun:test";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { whyNoBrowser } from "../../support/browser.ts";
import { describeLife } from "../../support/cluster-life.ts";
import { furnish } from "../../support/console/furnish.ts";
import { judgePage } from "../../support/console/judge-page.ts";
import { originOf, visit } from "../../support/console/open-console.ts";
import {
  confirm,
  headline,
  judgeScreens,
  onConsole,
  press,
  standbyOf,
} from "../../support/console/use-console.ts";
import { wording } from "../../support/wording/wording.ts";

describeLife(
  "the console in a browser",
  OWN_BACKUPS.makeCluster,
  (part) => {
    part("a pending restart, maintenance and a backup are carried through", async (life) => {
      await furnish(life);
      await life.startWriting();
      await life.command("config", "set", "max_connections=150");
      await life.seen("all wait for a restart", ({ members }) =>
        members.every(({ pendingRestart }) => pendingRestart.length > 0),
      );
      await onConsole(life, await life.primary(), async (page) => {
        await visit(page, "Parameters");
        await page
          .getByText(`150${wording("after-restart")}`)
          .first()
          .waitFor();
        await press(page, wording("restart-these-members"));
        await confirm(page, wording("operation-succeeded", "restart"));
        for (const member of life.cluster.members)
          expect(await life.sql(member, "show max_connections")).toBe("150");
        await page.getByText(wording("no-restart-is-pending")).waitFor();

        await life.untilWhole();
        const standby = await standbyOf(life);
        await visit(page, "Overview");
        await press(page, `Maintenance ${standby.name}`);
        await confirm(page, wording("postgresql-on-is-stopped", standby.name));
        expect(await life.sql(standby, "select 1")).toContain("failed");
        await press(page, `${wording("end-maintenance")} ${standby.name}`);
        await confirm(page, wording("runs-and-follows-primary", standby.name));

        await life.sql(await life.primary(), "alter database template1 set synchronous_commit = off");
        await page.getByText(wording("may-be-lost-synchronous-commit")).waitFor();
        await life.sql(await life.primary(), "alter database template1 reset synchronous_commit");

        await visit(page, "Backups");
        await press(page, wording("back-up-now"));
        await confirm(page, wording("operation-succeeded", "backup"));
        await page.getByRole("rowheader").nth(1).waitFor();
      });
    });

    part(
      "it turns grey without its member, goes on at another, and reads without a majority",
      async (life) => {
        // The screens that are judged below include the account of a failover.
        const former = await life.primary();
        await life.cluster.killEverything(former);
        await life.successorOf(former);
        await life.cluster.start(former);
        await life.untilWhole();

        const primary = await life.primary();
        const [first, last] = (await life.standbys()) as [LocalMember, LocalMember];
        await onConsole(life, first, async (page) => {
          await life.cluster.killEverything(first);
          await headline(page, wording("verdict-no-answer-from", first.name));
          expect(await page.evaluate("getComputedStyle(document.querySelector('.screen')).filter")).toBe(
            "grayscale(1)",
          );
          expect(await page.getByRole("button", { name: wording("switch-over") }).isDisabled()).toBe(true);
          expect(await judgePage(page)).toEqual([]);
          const [opened] = await Promise.all([
            page.waitForEvent("popup"),
            press(page, `${wording("open-on")}${last.name}`),
          ]);
          await opened.getByText(`${wording("live-as")}${last.name}${wording("sees-it")}`).waitFor();
          expect(opened.url()).toBe(`${originOf(last)}/console`);
        });
        await life.cluster.killEverything(primary);
        await onConsole(life, last, async (page) => {
          await headline(page, wording("cannot-tell-whether-writes", last.name));
          await page.getByText(wording("so-console-is-read-only")).waitFor();
          expect(
            await page.getByRole("button", { name: wording("now-screen-pause-failover") }).isDisabled(),
          ).toBe(true);
          await judgeScreens(page);
          for (const member of [primary, first]) await life.cluster.start(member);
          await page.locator(".verdict").getByText(wording("writes-are-accepted")).waitFor();
        });
        await life.untilWhole();
        await life.expectNothingLost();
      },
    );
  },
  whyNoBrowser(),
);
