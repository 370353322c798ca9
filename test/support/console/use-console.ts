/** What a person does in the console, and how each of its screens is judged. */
import { expect } from "bun:test";
import type { Page } from "playwright-core";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { listen, withBrowser } from "../browser.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { judgePage } from "./judge-page.ts";
import { linkOf, newTab, originOf, SCREENS, visit } from "./open-console.ts";

/** A tab that is signed in on this member. It must complain of nothing but refusals and members that are down. */
export function onConsole(
  life: ClusterLife,
  member: LocalMember,
  use: (page: Page) => Promise<void>,
): Promise<void> {
  return withBrowser(async (browser) => {
    const page = await newTab(browser);
    const complaints = listen(page, originOf(member));
    await page.goto(await linkOf(life, member));
    await page.locator(".screen").waitFor();
    await use(page);
    expect(complaints.filter((each) => !each.startsWith("Failed to load resource"))).toEqual([]);
  });
}

export const headline = (page: Page, name: string | RegExp) =>
  page.getByRole("heading", { level: 2, name }).waitFor();
export const card = (page: Page, { name }: LocalMember) => page.locator(`[data-member="${name}"]`);
export const press = (page: Page, name: string) =>
  page.getByRole("main").getByRole("button", { name, exact: true }).click();

/** Confirms the open dialog, waits for its result, and closes it. */
export async function confirm(page: Page, result: string): Promise<void> {
  const dialog = page.getByRole("dialog");
  await dialog.locator("button[type=submit]").click();
  await dialog.getByText(result).first().waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
}

export async function judgeScreens(page: Page): Promise<void> {
  for (const screen of SCREENS) {
    await visit(page, screen);
    if (screen === "What if") await page.getByRole("checkbox").first().check();
    if (screen === "What if") await page.locator("#outcome").waitFor();
    for (const kind of [/^Failover/, /^Settings/, /^Backup/]) {
      const entry = page.locator("summary strong").filter({ hasText: kind }).first();
      if (await entry.isVisible()) await entry.click();
    }
    expect({ screen, found: await judgePage(page) }).toEqual({ screen, found: [] });
  }
  await visit(page, "Overview");
}

export async function standbyOf(life: ClusterLife): Promise<LocalMember> {
  return (await life.standbys())[0] as LocalMember;
}
