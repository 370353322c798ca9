/** Two linked sites on real servers, of which one is to be upgraded. */
import { expect } from "bun:test";
import { makeCluster } from "../cluster-life.ts";
import { installedBesideNewest, NEWEST } from "../major-upgrade/upgraded-life.ts";
import { wording } from "../wording/wording.ts";
import { type Site, TwoSites } from "./two-sites.ts";

export const FROM = 17;
export const UPGRADE = ["postgres", "upgrade", "--to", String(NEWEST.major), "--yes"];
const STATE =
  "select current_setting('server_version_num')::int / 10000, string_agg(v, ',' order by v) from t";

/** For `describeStory`: two sites on the old major, with so many members each. */
export const sitesOf = (size: number) => () =>
  new TwoSites(size, (hosts) => makeCluster(size, installedBesideNewest(FROM), hosts));
/** On the primary, without an error. */
export const write = async (site: Site, text: string) =>
  expect(await site.sql(await site.primary(), text)).toBe("");

/** The second site follows the first, whose table has one row. */
export async function link(sites: TwoSites): Promise<void> {
  await sites.bringUp();
  await write(sites.first, "create table t (v text); insert into t values ('a'); create extension amcheck");
  await sites.second.command(...(await sites.invitation()));
  await sites.untilSettled();
}

/** Every member runs this major, and has these rows. */
export async function untilEachHas(site: Site, major: number, rows: string): Promise<void> {
  for (const member of site.cluster.members)
    await site.until(
      `${site.name}/${member.name} has ${rows} on PostgreSQL ${major}`,
      async () => (await site.sql(member, STATE)) === `${major}|${rows}`,
    );
}

/** Accepts the loss, which must name the upgrade. */
export async function promote(site: Site): Promise<void> {
  const { stderr } = await site.run("site", "promote");
  expect(stderr).toContain(wording("since-its-upgrade-to-postgresql", NEWEST.major));
  await site.command("site", "promote", "--accept-loss", /--accept-loss (\S+)'/.exec(stderr)?.[1] ?? "");
}

/** In the text of `site show`. */
export const untilSays = (site: Site, words: string) =>
  site.seen(`${site.name} says "${words}"`, (seen) => seen.site?.text.includes(words) === true);
