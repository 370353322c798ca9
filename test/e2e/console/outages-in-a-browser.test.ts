/** What the console and `history` say in maintenance, in a partition and without a majority: Chromium on hosts with a network of their own. */
import { afterAll, expect } from "bun:test";
import type { Page } from "playwright-core";
import { defined } from "../../../src/base/assert.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { whyNoBrowser } from "../../support/browser.ts";
import { describeLife } from "../../support/cluster-life.ts";
import { furnish } from "../../support/console/furnish.ts";
import { judgePage } from "../../support/console/judge-page.ts";
import { originOf, visit } from "../../support/console/open-console.ts";
import {
  card,
  confirm,
  headline,
  judgeScreens,
  onConsole,
  press,
  standbyOf,
} from "../../support/console/use-console.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { wording } from "../../support/wording/wording.ts";

const refusal = whyNoBrowser() ?? NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const hostOf = ({ host }: LocalMember) =>
  defined(
    network?.hosts.find(({ address }) => address === host.address),
    "each member has a host",
  );
const tile = (page: Page, label: string) =>
  page.locator(".tile", { has: page.locator("dt", { hasText: label }) });

/** Starts to record each state of the screen. @returns a function that returns the texts so far. */
async function recordScreens(page: Page): Promise<() => Promise<readonly string[]>> {
  await page.evaluate(`{
    const main = document.querySelector("main");
    globalThis.screens = [];
    new MutationObserver(() => screens.push(main.textContent))
      .observe(main, { subtree: true, childList: true, characterData: true });
  }`);
  return () => page.evaluate<string[]>("screens");
}

/** No screen that shows two lost members or a lost majority promises a failover beside that. */
function expectNoPromiseAfterLoss(screens: readonly string[]): void {
  const afterLoss = screens.filter((text) =>
    /cannot reach m\d and m\d|are not responding|no majority/.test(text),
  );
  expect(afterLoss).not.toBeEmpty();
  expect(afterLoss.filter((text) => text.includes("takes over"))).toEqual([]);
}

describeLife(
  "the console in maintenance and in outages",
  () => OWN_BACKUPS.makeCluster(network?.hosts),
  (part) => {
    part("a pending restart, maintenance and a backup are carried through", async (life) => {
      await furnish(life);
      await life.startWritingSlowly();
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
      "on a primary that is cut off, it promises no failover, and speaks only for its member",
      async (life) => {
        const [primary, others] = [await life.primary(), await life.standbys()];
        await onConsole(life, primary, async (page) => {
          await tile(page, `If ${primary.name} is lost`).getByText("takes over").first().waitFor();
          const screens = await recordScreens(page);
          for (const other of others) network?.cutBothWays(hostOf(primary), hostOf(other));
          await headline(page, wording("cannot-tell-whether-writes", primary.name));
          const successor = await life.successorOf(primary);
          await page.getByText("There is no majority").first().waitFor();
          expectNoPromiseAfterLoss(await screens());
          expect(await judgePage(page)).toEqual([]);

          network?.mend();
          await card(page, successor).getByText("primary", { exact: true }).waitFor();
          await tile(page, "Last change of primary")
            .getByText(`Failover from ${primary.name} to ${successor.name}. Downtime:`)
            .waitFor();
        });
        await life.untilWhole();
      },
    );

    part(
      "it turns grey without its member, goes on at another, and reads without a majority",
      async (life) => {
        // The screens that are judged below include the account of the failover above.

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

    part(
      "when guacamole stops on both standbys, the promise of a failover ends with the majority",
      async (life) => {
        const [primary, others] = [await life.primary(), await life.standbys()];
        await onConsole(life, primary, async (page) => {
          const prediction = tile(page, `If ${primary.name} is lost`);
          await prediction.getByText("takes over").first().waitFor();
          const screens = await recordScreens(page);
          await Promise.all(others.map((other) => life.cluster.killMemberProcess(other)));
          await page.getByText(wording("so-console-is-read-only")).waitFor();
          await page.getByText("There is no majority").first().waitFor();
          await prediction.getByText(/^(?:No failover|Unknown)$/).waitFor();
          expectNoPromiseAfterLoss(await screens());
          await visit(page, "What if");
          expect(await page.getByRole("table").textContent()).not.toContain("takes over");
          await Promise.all(others.map((other) => life.cluster.start(other)));
          await page.getByRole("table").getByText("takes over").waitFor();
        });
        await life.untilWhole();
      },
    );

    part("without a majority the remedy stays in view, and the downtime is not played down", async (life) => {
      const primary = await life.primary();
      const [survivor, other] = (await life.standbys()) as [LocalMember, LocalMember];
      await onConsole(life, survivor, async (page) => {
        await Promise.all([primary, other].map((member) => life.cluster.killEverything(member)));
        const stoppedAtMs = Date.now();
        await headline(page, wording("cannot-tell-whether-writes", survivor.name));
        await page.getByRole("heading", { name: "How to fix it" }).waitFor();
        const screens = await recordScreens(page);
        // Meanwhile the survivor tries several times to connect to its primary.
        for (const _ of [1, 2]) await page.waitForResponse("**/v1/explain");
        expect((await screens()).filter((text) => !text.includes("How to fix it"))).toEqual([]);

        const downForMs = Date.now() - stoppedAtMs;
        await Promise.all([primary, other].map((member) => life.cluster.start(member)));
        await life.untilWhole();
        await tile(page, "Last change of primary").getByText("Downtime:").waitFor();
        const [{ pauseMs, from }] = JSON.parse(await life.command("history", "list", "-o", "json"));
        expect(from).toBe(primary.name);
        expect(pauseMs ?? downForMs).toBeGreaterThanOrEqual(downForMs);
        if (pauseMs === null)
          await tile(page, "Last change of primary").getByText("Downtime: unknown").waitFor();
      });
      await life.expectNothingLost();
    });

    part("an action that the member would refuse is not promised", async (life) => {
      const [first, second] = (await life.standbys()) as [LocalMember, LocalMember];
      await onConsole(life, await life.primary(), async (page) => {
        await press(page, `Maintenance ${first.name}`);
        await confirm(page, wording("postgresql-on-is-stopped", first.name));
        await press(page, `Restart ${second.name}`);
        const dialog = page.getByRole("dialog");
        await dialog.getByText("This is not possible now.").waitFor();
        expect(await dialog.textContent()).not.toContain("What will happen");
        expect(await dialog.locator("button[type=submit]").isDisabled()).toBe(true);
        expect(await judgePage(page)).toEqual([]);
        await life.command("maintenance", "off", first.name);
        await dialog.locator("button[type=submit]:enabled").waitFor();
      });
      await life.untilWhole();
    });

    part("a paused restart is called paused, and a cancelled one cancelled", async (life) => {
      const primary = await life.primary();
      await onConsole(life, primary, async (page) => {
        const { id } = JSON.parse(await life.command("restart", "--no-wait", "-o", "json"));
        await life.command("operation", "pause", id);
        await page.getByText("Restart: paused").waitFor();
        await press(page, "Cancel it");
        await confirm(page, "Cancelled.");
        await visit(page, "History");
        await page.locator("summary").getByText("Cancelled. Started by").waitFor();
      });
    });
  },
  refusal,
);
