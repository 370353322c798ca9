/** One cluster of one rival: its failures while it is empty, and the same ones once it has grown. */
import { loadavg } from "node:os";
import type { Clock } from "../../../../src/base/clock.ts";
import type { CleanUps } from "../../clean-ups.ts";
import { openArena, prepareFor, primaryOf } from "../arena.ts";
import { type Effort, type Entrant, nameOf } from "../effort.ts";
import { short } from "../report.ts";
import type { Rival } from "../rival.ts";
import type { Scenario } from "../scenario.ts";
import { runTrial } from "../trial.ts";
import { ZombieWatch } from "../zombies.ts";
import { type GrownSample, trialLines } from "./grown-report.ts";
import { type Found, Growth, type Plan, parametersFor } from "./growth.ts";

export interface GrownOptions {
  readonly entrant: Entrant;
  /** Null: it is not on this machine. */
  readonly newRival: (parameters: Readonly<Record<string, string>>) => Rival | null;
  readonly effort: Effort;
  readonly size: Plan;
  readonly cleanUps: CleanUps;
  readonly clock: Clock;
  readonly say: (line: string) => void;
}

/** After every writer has gone on, at the least. */
const WATCH_MS = 2_000;
const PREPARATIONS_MAX = 4;
const AGAIN_MS = 3_000;

/** @throws after the sample of a failure that was not mended. */
export async function* measureGrown(options: GrownOptions): AsyncGenerator<GrownSample> {
  const { entrant, effort, size, cleanUps, clock, say } = options;
  const rival = options.newRival(parametersFor(size));
  if (rival === null) return say(`bench: ${nameOf(entrant)} is not on this machine, and is left out`);
  const arena = await openArena(rival, cleanUps, clock);
  const growth = new Growth(arena, size, clock);
  await growth.begin();
  arena.writers.start();
  const timed = async (work: () => Promise<void>): Promise<string> => {
    const fromMs = clock.nowMs();
    await work();
    return short(clock.nowMs() - fromMs);
  };
  // A standby removes its own spare files when it replays the change of timeline, which can be after the first commit.
  const watch = async (wentOnMs: number): Promise<void> => {
    await clock.sleep(Math.max(0, wentOnMs + WATCH_MS - clock.nowMs()));
    await growth.caughtUp();
  };
  const prepare = async (scenario: Scenario, isGrown: boolean): Promise<readonly Found[]> => {
    for (let attempt = 1; ; attempt += 1) {
      try {
        const cleaned = await timed(() => growth.checkpoint());
        if (isGrown)
          say(
            `bench: ${nameOf(entrant)}: checkpoints ${cleaned}, grown in ${await timed(() => growth.regrow())}`,
          );
        await prepareFor(scenario, arena, clock);
        return await growth.found();
      } catch (error) {
        // A manager may restart the former primary after it has begun to stream.
        if (attempt === PREPARATIONS_MAX) throw error;
        say(`bench: ${nameOf(entrant)}: preparing again after ${String(error)}`);
        await clock.sleep(AGAIN_MS);
      }
    }
  };
  const { system, tuning, version, settings } = rival;
  for (const isGrown of [false, true]) {
    if (isGrown) say(`bench: ${nameOf(entrant)}: tables made in ${await timed(() => growth.createTables())}`);
    for (const scenario of effort.scenarios) {
      for (let run = 0; run < effort.runs(entrant, scenario); run += 1) {
        const found = await prepare(scenario, isGrown);
        const from = (await primaryOf(arena)).name;
        const load = loadavg()[0] ?? Number.NaN;
        const zombies = new ZombieWatch(clock);
        const place = { ...arena, clock, watch, diverges: size.diverges === true };
        const trial = await runTrial(scenario, place).finally(() => zombies.end());
        const sample = { system, tuning, version, settings, scenario, isGrown, found, from, load, ...trial };
        for (const line of trialLines(sample, size)) say(line);
        yield sample;
        if (trial.problem !== null) throw new Error(trial.problem);
      }
    }
  }
}
