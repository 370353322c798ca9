/** A real browser: Debian's `chromium`, or the one that CHROMIUM names. */

import { type Browser, chromium, type Page } from "playwright-core";
import { remember, removed } from "./runner/left-behind.ts";

const CHROMIUM = process.env["CHROMIUM"] ?? Bun.which("chromium");
/** It asks nobody for updates or anything else. */
const QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];

export function whyNoBrowser(): string | null {
  return CHROMIUM === null ? "no chromium here" : null;
}

export async function withBrowser(use: (browser: Browser) => Promise<void>): Promise<void> {
  const browser = await chromium.launch({
    executablePath: CHROMIUM ?? "chromium",
    // As root it runs in no sandbox of its own.
    args: process.getuid?.() === 0 ? [...QUIET, "--no-sandbox"] : QUIET,
  });
  const open = { remove: () => browser.close() };
  remember(open);
  try {
    await use(browser);
  } finally {
    await browser.close();
    removed(open);
  }
}

/** What a page should have none of: errors, what its policy forbids, and requests to anywhere else. */
export function listen(page: Page, origin: string): string[] {
  const complaints: string[] = [];
  page.on("console", (message) => {
    if (message.type() === "error") complaints.push(message.text());
  });
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("request", (request) => {
    const url = request.url();
    if (!url.startsWith(`${origin}/`) && !url.startsWith("data:")) complaints.push(`asked ${url}`);
  });
  return complaints;
}
