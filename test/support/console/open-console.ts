/** The console in a browser's tab, as a person opens it. */
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { WAIT_MS_MAX } from "../limits.ts";

export const WIDE = { width: 1280, height: 900 };
export const NARROW = { width: 360, height: 740 };

export const SCREENS = ["Overview", "History", "What if", "Backups", "Replication", "Parameters"] as const;

export const originOf = ({ host, apiPort }: LocalMember) => `https://${host.address}:${apiPort}`;

/** A tab of a person who has accepted the cluster's certificate. */
export async function newTab(browser: Browser, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: WIDE, ...options });
  context.setDefaultTimeout(WAIT_MS_MAX);
  return context.newPage();
}

/** What `guacamole console` prints on this member's host. */
export async function linkOf(
  life: ClusterLife,
  member: LocalMember,
  ...args: readonly string[]
): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(member, "console", ...args);
  if (exitCode !== 0) throw new Error(`'guacamole console' ended with ${exitCode}: ${stderr}`);
  return stdout.trim();
}

/** Goes to a screen, and waits until every part of it has its answer. */
export async function visit(page: Page, screen: (typeof SCREENS)[number]): Promise<void> {
  await page.getByRole("navigation").getByRole("link", { name: screen }).click();
  await page.getByRole("heading", { level: 1, name: screen }).waitFor();
  await page.locator(".screen").waitFor();
  await page.locator(".asking").first().waitFor({ state: "detached" });
}
