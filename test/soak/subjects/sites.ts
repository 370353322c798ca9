/**
 * A second site. Once it is linked it follows through the troubles of later rounds. Its hosts have writers like all others, so the
 * ledger's judges see a commit that a handover loses, and two sites that write.
 */

import { judgeCopies } from "../judges/copies.ts";
import { SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { SecondSite } from "../second-site.ts";
import type { Shape } from "../shape.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

/** Longer than the other site waits for the last record. */
const CUT_MS = 6_000;
/** Both sites acknowledge commits for so long after a promotion behind a cut line. */
const SPLIT_MS = 2_000;

/** What happens to the second site in a handover. The first one has the troubles of the round. */
const MISHAPS = {
  none: async () => {},
  async cut(site) {
    site.setLine(false);
    await Bun.sleep(CUT_MS);
    site.setLine(true);
  },
  async kill({ hosts }) {
    for (const host of hosts) host.signal("member", "SIGKILL");
  },
  async "power-cut"({ hosts }) {
    await Promise.all(hosts.map((host) => host.cutPower()));
    for (const host of hosts) {
      await host.boot();
      host.startGuacamole();
    }
  },
} satisfies Record<string, (site: SecondSite) => Promise<void>>;

/** A second site of the founding stays through all rounds. */
const comesAndGoes = (shape: Shape): boolean => shape["second-site"] === "no";

async function prepare(world: World): Promise<void> {
  await new SecondSite(world).untilLinked();
}

const link = action({
  name: "site-link",
  kind: "alone",
  fits: comesAndGoes,
  choices: {},
  async prepare(world) {
    await new SecondSite(world).form();
  },
  async run({ world, isCalm, troubles }) {
    const site = new SecondSite(world);
    if (!site.exists || (await site.status()).site != null) return;
    const { outcome, told } = await site.link();
    if (isCalm && outcome !== "done") throw new Finding("a site is linked with nothing in its way", told);
    await troubles;
    await site.untilLinked();
  },
});

const handover = action({
  name: "site-handover",
  kind: "alone",
  weight: 2,
  choices: {
    mishap: ["none", "none", "cut", "kill", "power-cut"],
    on: ["way-there", "way-back"],
    /** Seconds after the writing site has begun the operation. */
    after: ["0", "0.2", "0.5", "1"],
  },
  prepare,
  causes: () => [{ kind: "replaces-data" }],
  async run(scene, { mishap, on, after }) {
    const { world } = scene;
    const site = new SecondSite(world);
    if (!site.exists) return;
    const clones = scene.isCalm ? site.countClones() : null;
    const withMishap = async (leg: typeof on, command: Promise<{ readonly outcome: string }>) => {
      if (leg !== on || mishap === "none") return command;
      const hasBegun = async () =>
        (await (leg === "way-there" ? world.status() : site.status())).runningOperations.length > 0;
      while (Bun.peek.status(command) === "pending" && !(await hasBegun())) await Bun.sleep(30);
      await Bun.sleep(Number(after) * 1000);
      world.say(`the second site's mishap: ${mishap}`);
      return (await Promise.all([command, MISHAPS[mishap](site)]))[0];
    };
    const words = ["site", "handover", "--yes", "--interrupt"];
    const isSpared = mishap === "none" || on === "way-back";
    const there = await withMishap("way-there", isSpared ? scene.operate(words) : guacamole(world, words));
    await scene.troubles;
    if (there.outcome === "done") {
      await site.untilLeads();
      await withMishap("way-back", site.handBack());
    }
    await site.untilFollows();
    if (clones !== null && mishap === "none" && site.countClones() !== clones)
      throw new Finding("a handover clones nobody", `${site.countClones() - clones} copies were begun`);
  },
});

const promotion = action({
  name: "site-promote",
  kind: "alone",
  choices: { "first-site": ["cut-off", "off"] },
  prepare,
  causes: () => [{ kind: "replaces-data" }],
  async run({ world, troubles }, chosen) {
    const site = new SecondSite(world);
    if (!site.exists) return;
    await troubles;
    await site.untilFollows();
    const [sinceMs, off] = [Date.now(), chosen["first-site"] === "off" ? [...world.members] : []];
    await world.comesTrue("the second site gets what the first acknowledges", async () => {
      const id = world.writers.entries.find(({ sentMs }) => sentMs > sinceMs)?.id ?? 0;
      const counts = site.hosts.map((host) => host.ask(`select count(*) from ledger where id = ${id}`));
      return (await Promise.all(counts)).includes("1") ? null : `it lacks the row ${id}`;
    });
    site.setLine(false);
    await Promise.all(off.map((host) => host.cutPower()));
    const kept = await Promise.all(site.hosts.map((host) => host.ask("select id from ledger")));
    const { outcome, told } = await site.operate(["site", "promote", "--yes"]);
    const token = /site promote --accept-loss ([\w:]+)/.exec(told)?.[1];
    if (outcome !== "refused" || token === undefined)
      throw new Finding("a promotion that may lose commits is refused, with a token", told);
    const promoted = await site.operate(["site", "promote", "--accept-loss", token]);
    if (promoted.outcome !== "done") throw new Finding("the token of a refusal promotes", promoted.told);
    await site.untilWrites();
    await Bun.sleep(SPLIT_MS);
    site.setLine(true);
    for (const host of off) {
      await host.boot();
      host.startGuacamole();
    }
    await site.untilLeads();
    // Only what the second site did not have is given up, and nothing that the first acknowledges from now on.
    const ids = new Set(kept.flatMap((rows) => (rows ?? "").split("\n").map(Number)));
    for (const { id, host, sentMs } of world.writers.entries)
      if (sentMs > sinceMs && !site.has(host) && !ids.has(id)) world.givenUp.add(id);
    if (off.length === 0) await requireFork(world);
    await site.untilFollows();
  },
});

async function requireFork(world: World): Promise<void> {
  const told: string[] = [];
  for (const { name } of world.promptServers) {
    const { stdout } = await insist(world, ["member", "forks", name]);
    if (SAYS.commitsInDoubt.test(stdout)) return;
    told.push(stdout);
  }
  throw new Finding("commits that a site gives up are kept as a fork", told.join(" "));
}

const unlink = action({
  name: "site-unlink",
  kind: "alone",
  fits: comesAndGoes,
  choices: {},
  async run(scene) {
    const { world } = scene;
    const site = new SecondSite(world);
    if (!site.exists) return;
    const words = ["site", "unlink", "--yes"];
    const { outcome } = await scene.operate(words);
    await scene.troubles;
    if (outcome !== "done") await insist(world, words, { isNeedless: SAYS.notLinked });
    await world.comesTrue("a site that is unlinked receives nothing, and its role is gone", async () => {
      const roles = await world.onPrimary(["select count(*) from pg_roles where rolname = 'guacamole_link'"]);
      const { site: seen } = await site.status();
      return roles === "0" && seen?.isStreaming === false ? null : `${roles} roles. ${seen?.text}`;
    });
    await site.scrap();
  },
});

async function judge(world: World): Promise<void> {
  const site = new SecondSite(world);
  if (!site.exists) return;
  // As the manual says: the other site does not take the word of a cluster from a backup.
  if (world.answers.some(({ told }) => told.includes("$ guacamole recover from-backup"))) {
    await insist(world, ["site", "unlink", "--yes"]);
    await site.scrap();
    if (comesAndGoes(world.shape)) return;
    await site.untilLinked();
  }
  await site.untilFollows(world.setBack !== null);
  const primary = await world.primary();
  await world.writers.paused(() => judgeCopies(world, [primary, ...site.hosts]));
}

/** With empty books. */
export const subject = (): Subject => ({ actions: [link, handover, promotion, unlink], judge });
