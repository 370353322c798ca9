/** Plays one script on a new cluster: each round, then healing, then the judges. */
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { FailoverDocument } from "../../src/api/failover/failover-documents.ts";
import { within } from "../../src/base/within.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { found } from "./founding.ts";
import { HarmWatch } from "./harm-watch.ts";
import { Healing } from "./healing.ts";
import { DATA_DIRECTORY } from "./host.ts";
import { judgeAccess } from "./judges/access.ts";
import { judgeCopies } from "./judges/copies.ts";
import { type Evidence, type Happened, judgeHarm } from "./judges/harm.ts";
import { judgeLedger, judgeOneWriter } from "./judges/ledger.ts";
import { watchWritable } from "./judges/writable.ts";
import { Scene } from "./scene.ts";
import { type Round, type Script, writeScript, writeStep } from "./script.ts";
import { archivedFiles } from "./storage.ts";
import { Finding, type Subject } from "./subject.ts";
import { PATIENCE_MS, World } from "./world.ts";

/** Every wait of a step has a shorter limit: this one is for a fault of the soak itself. */
const ROUND_MS_MAX = 3 * PATIENCE_MS;

export interface Stage {
  readonly subjects: readonly Subject[];
  readonly say: (text: string) => void;
  /** A directory for the logs of a failure. */
  readonly keepIn: string;
  /** Asked before each round. */
  readonly isTimeUp: () => boolean;
}

export interface Played {
  readonly rounds: number;
  readonly commits: number;
  /** A `Finding`, or an error of the soak itself; with the script up to its round. */
  readonly failure: { readonly error: Error; readonly script: string } | null;
}

/** Nothing is left of the cluster afterwards, but the logs of a failure. */
export async function play(script: Script, stage: Stage): Promise<Played> {
  const diary: string[] = [];
  const world = new World(script.shape, (text) => {
    if (world.isOver) return;
    diary.push(`${new Date().toISOString().slice(11, 23)} ${text}`);
    stage.say(diary.at(-1) ?? "");
  });
  const episode = new Episode(world, stage.subjects);
  let rounds = 0;
  const playAll = async (): Promise<void> => {
    await episode.healing.untilWhole();
    await episode.judge();
    for (const round of script.rounds) {
      if (stage.isTimeUp()) break;
      world.say(`round ${++rounds}`);
      await within(episode.playRound(round), ROUND_MS_MAX, { clock: realClock, what: "the end of a round" });
    }
    await episode.healing.heedWarnings(true);
  };
  try {
    await found(world);
    await Promise.race([playAll(), watchWritable(world)]);
    return { rounds, commits: world.writers.entries.length, failure: null };
  } catch (thrown) {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    const text = writeScript({ ...script, rounds: script.rounds.slice(0, rounds) });
    world.say(`FAILED: ${error.message}`);
    await keepLogs(world, stage.keepIn, { script: text, "diary.log": `${diary.join("\n")}\n` });
    return { rounds, commits: world.writers.entries.length, failure: { error, script: text } };
  } finally {
    await world.remove();
  }
}

class Episode {
  readonly healing: Healing;
  readonly #world: World;
  readonly #subjects: readonly Subject[];
  readonly #gone = new Set<number>();
  #comparedMs = 0;
  #generation = 0;

  constructor(world: World, subjects: readonly Subject[]) {
    this.#world = world;
    this.#subjects = subjects;
    this.healing = new Healing(world);
  }

  async playRound(round: Round): Promise<void> {
    const world = this.#world;
    for (const { action } of round) {
      if (action.prepare === undefined) continue;
      await action.prepare(world);
      await this.healing.untilWhole();
    }
    const [primary, { raft, generation }] = await Promise.all([world.primary(), world.status()]);
    const scene = new Scene(world, round, primary, raft.leader === null ? primary : world.host(raft.leader));
    world.say(
      Object.entries(scene.cast)
        .map(([role, { name }]) => `${role}=${name}`)
        .join(" "),
    );
    world.setBack = null;
    world.answers = [];
    this.#generation = generation;
    const members = world.members.size;
    const watch = await HarmWatch.begin(world);
    let harm: Evidence;
    try {
      const causes = await playSteps(scene, round);
      await this.healing.untilWhole();
      harm = {
        ...(await watch.seen()),
        causes,
        members,
        hasLease: world.hasLease,
      };
    } finally {
      await watch.end();
    }
    // A lost row is the graver finding.
    await this.judge();
    judgeHarm(harm);
  }

  /** Of a cluster that is whole. */
  async judge(): Promise<void> {
    const world = this.#world;
    await this.#judgeRefusals();
    await world.writers.paused(async () => {
      await this.#judgeRows();
      await judgeCopies(world);
      this.#comparedMs = Date.now();
    });
    for (const subject of this.#subjects) await subject.judge?.(world);
    await judgeAccess(world);
    await this.healing.heedWarnings(false);
  }

  async #judgeRefusals(): Promise<void> {
    const { answers } = this.#world;
    if (answers.length === 0 || answers.some(({ outcome }) => outcome !== "refused")) return;
    const { generation } = await this.#world.status();
    if (generation !== this.#generation)
      throw new Finding(
        "a refusal changes nothing",
        `the spec has a new version after ${answers.map(({ told }) => told).join("; ")}`,
      );
  }

  async #judgeRows(): Promise<void> {
    const world = this.#world;
    const entries = world.writers.entries.filter(({ id }) => !world.givenUp.has(id));
    judgeOneWriter(entries);
    world.isLossTold = world.shape.durability === "async" && (await this.#isLossTold());
    const ids = await world.onPrimary(["select id from ledger"]);
    const { gone, isRestored } = judgeLedger({
      entries: entries.filter(({ id }) => !this.#gone.has(id)),
      stored: new Set(ids.split("\n").map(Number)),
      setBack: world.setBack,
      isLossTold: world.isLossTold,
      comparedMs: this.#comparedMs,
    });
    if (!isRestored) world.setBack = null;
    world.isLossTold ||= world.answers.some(({ told }) => told.includes("site promote --accept-loss"));
    if (gone.length > 0) world.say(`${gone.length} rows are gone, as was said`);
    for (const { id } of gone) this.#gone.add(id);
  }

  #isLossTold(): Promise<boolean> {
    return this.#world.until("the history can be read", async () => {
      const history = await this.#world.said<readonly FailoverDocument[]>(
        await this.#world.primary(),
        "/v1/history",
      );
      if (history === null) return "no answer";
      return { found: history.some(({ at, loss }) => Date.parse(at) >= this.#comparedMs && loss !== null) };
    });
  }
}

/** @returns their causes. */
async function playSteps(scene: Scene, round: Round): Promise<readonly Happened[]> {
  const steps = round.map(async (step) => {
    await Bun.sleep(step.afterSeconds * 1000);
    scene.world.say(`→ ${writeStep(step)}`);
    const [causes = [], beganMs] = [step.action.causes?.(scene, step.chosen), performance.now()];
    await step.action.run(scene, step.chosen);
    return causes.map((cause) => ({
      kind: cause.kind,
      hosts: "hosts" in cause ? cause.hosts.map(({ name }) => name) : [],
      ms:
        "seconds" in cause && cause.seconds !== undefined
          ? Number(cause.seconds) * 1000
          : performance.now() - beganMs,
    }));
  });
  scene.troubles = Promise.allSettled(steps.filter((_, at) => round[at]?.action.kind === "trouble"));
  scene.others = Promise.allSettled(steps.filter((_, at) => round[at]?.action.kind !== "load"));
  return (await Promise.all(steps)).flat();
}

async function keepLogs(
  world: World,
  directory: string,
  texts: Readonly<Record<string, string>>,
): Promise<void> {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(directory, name), text);
  writeFileSync(join(directory, "archive.txt"), archivedFiles(world).join("\n"));
  for (const host of world.hosts) {
    const beside = host.path(`${DATA_DIRECTORY}.guacamole`);
    const files = [
      join(host.directory, "guacamole.log"),
      ...["supervisor", "postgresql", "restore", "pooler"].map((name) => `${beside}/${name}.log`),
    ];
    for (const file of files.filter((each) => existsSync(each)))
      cpSync(file, join(directory, `${host.name}-${file.split("/").at(-1)}`));
    for (const [name, path] of Object.entries({ status: "/v1/cluster", history: "/v1/history" })) {
      const said = await world.said<unknown>(host, path);
      if (said !== null)
        writeFileSync(join(directory, `${host.name}-${name}.json`), JSON.stringify(said, null, 1));
    }
  }
}
