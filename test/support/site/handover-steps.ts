/** What the tests of handovers between two linked sites do and check again and again. */
import { expect } from "bun:test";
import type { Site, TwoSites } from "./two-sites.ts";

/** Returns the site that writes, once it has every row that either site has acknowledged. */
export async function expectOneHistory(sites: TwoSites): Promise<Site> {
  const writer = await sites.untilSettled();
  await sites.untilWritesGoOn();
  await sites.expectNothingLost();
  for (const site of sites.sites) expect(await sites.lostOf(site, writer)).toEqual([]);
  return writer;
}

export async function promoteByForce(site: Site): Promise<void> {
  const { token } = JSON.parse(await site.command("site", "promote", "--dry-run", "--output", "json"));
  await site.command("site", "promote", "--accept-loss", token);
  await site.untilWhole();
}
