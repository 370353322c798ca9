/** Two clusters with data never come out of one list, whatever ends when (roadmap/0015-automatic-initialization.md). */
import { describe, expect, test } from "bun:test";
import { decideBootstrap, type HostAnswer } from "../../../src/bootstrap/decide-bootstrap.ts";
import { decideInitialization } from "../../../src/bootstrap/decide-initialization.ts";
import { FoundingWorld, type Host, isMajority, RULES, type Rules } from "./world.ts";

const SEEDS = Number(process.env["FOUNDING_SEEDS"] ?? 1_000);
const STEPS = 400;
/** Of each host, after everything has been mended. */
const CALM_ROUNDS = 500;

interface Misfortunes {
  /** In percent of the steps. */
  readonly lostDisks: number;
  readonly swappedDisks: number;
  /** Somebody changes the files while members look for each other: hosts start with another list than before. */
  readonly areListsChanged?: true;
}

const CRASHES: Misfortunes = { lostDisks: 0, swappedDisks: 0 };
const LOST_DISKS: Misfortunes = { lostDisks: 0.5, swappedDisks: 0 };
const EVERYTHING: Misfortunes = { lostDisks: 0.5, swappedDisks: 2, areListsChanged: true };

/** What went wrong in one history; null: nothing. */
function play(seed: number, misfortunes: Misfortunes, rules: Rules = RULES): string | null {
  const world = new FoundingWorld(seed, 3 + (seed % 3), rules);
  const { random, hosts } = world;
  const all = hosts.map(({ name }) => name);
  // One host at a time misses its disk: where all do at once, nothing is left that could know better.
  const forgetful = random.pick(hosts);
  const lists = misfortunes.areListsChanged ? [all, all.slice(0, 3), all.slice(1)] : [all];
  for (let at = 0; at < STEPS; at += 1) {
    const host = random.pick(hosts) as Host;
    if (host.instance === null && random.chance(20)) world.start(host, random.pick(lists));
    else if (random.chance(2)) world.stop(host);
    else if (random.chance(misfortunes.lostDisks)) world.loseDisk(host);
    else if (random.chance(misfortunes.swappedDisks) && forgetful !== undefined) world.swapDisk(forgetful);
    else if (random.chance(1)) world.cutOrMend(host, random.pick(hosts) as Host);
    else world.step(host);
    const problem = twoWithData(hosts);
    if (problem !== null) return `step ${at}: ${problem}`;
  }
  world.mendAll();
  for (const host of hosts) world.start(host, all);
  let problem = whyNotWhole(hosts);
  for (let round = 0; round < CALM_ROUNDS && problem !== null; round += 1) {
    for (const host of random.shuffle(hosts)) world.step(host);
    problem = whyNotWhole(hosts);
  }
  return twoWithData(hosts) ?? (misfortunes === EVERYTHING ? null : problem);
}

/** Two groups whose data PostgreSQL has here, and neither of them is a remainder that can decide nothing. */
function twoWithData(hosts: readonly Host[]): string | null {
  const disks = hosts.map(({ disk }) => disk);
  const groups = new Set(disks.flatMap(({ data }) => (data === null ? [] : [data])));
  const alive = [...groups].filter((group) => isMajority(group, disks));
  return alive.length > 1 ? `${alive.length} clusters have data` : null;
}

function whyNotWhole(hosts: readonly Host[]): string | null {
  const disks = hosts.map(({ disk }) => disk);
  const groups = new Set(disks.flatMap(({ identity }) => (identity === null ? [] : [identity.group])));
  // With the disks of its majority a group has lost its say: people have to recover it.
  if ([...groups].some((group) => !isMajority(group, disks))) return null;
  if (groups.size !== 1) return `${groups.size} groups: ${hosts.map(({ why }) => why).join("; ")}`;
  const [group] = groups;
  const without = hosts.filter(({ disk }) => disk.data !== group || disk.identity?.group !== group);
  return without.length === 0 ? null : `no data on ${without.map(({ name, why }) => `${name} (${why})`)}`;
}

function firstProblem(misfortunes: Misfortunes, rules?: Rules, seeds = SEEDS): string | null {
  for (let seed = 1; seed <= seeds; seed += 1) {
    const problem = play(seed, misfortunes, rules);
    if (problem !== null) return `seed ${seed}, ${problem}`;
  }
  return null;
}

describe("members that find each other", () => {
  test("end up in one cluster with data, in any order of starts, crashes and cuts", () => {
    expect(firstProblem(CRASHES)).toBeNull();
  });

  test("do so when disks are lost for good, too", () => {
    expect(firstProblem(LOST_DISKS)).toBeNull();
  });

  test("never make data twice, even where a disk is missing at one start and back at another, and lists change", () => {
    expect(firstProblem(EVERYTHING)).toBeNull();
  });
});

describe("the simulation finds", () => {
  const isHeard = ({ presence }: HostAnswer) => presence !== null;
  const hasty: Rules["found"] = (view) =>
    decideBootstrap({ ...view, size: 1, heard: view.heard.filter(isHeard) });
  const early: Rules["initialize"] = (view) => decideInitialization({ ...view, size: 1 });

  test("members that form a cluster while one of them is silent", () => {
    expect(firstProblem(CRASHES, { ...RULES, found: hasty })).toMatch(/groups/);
  });

  test("data that is made before all have joined", () => {
    const problem = firstProblem(EVERYTHING, { found: hasty, initialize: early });
    expect(problem).toMatch(/clusters have data/);
  });
});
