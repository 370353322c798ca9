/** Brings one rival up after the other, breaks it as often as is wanted, and keeps what was seen. */
import { loadavg } from "node:os";
import type { Clock } from "../../../src/base/clock.ts";
import type { CleanUps } from "../clean-ups.ts";
import { type Arena, openArena, prepareFor, primaryOf } from "./arena.ts";
import { BUSY_PARAMETERS, type BusyPlace, loadTables, startSessions } from "./busy.ts";
import { type Effort, type Entrant, nameOf } from "./effort.ts";
import type { BringUp, Condition, Described, Sample } from "./report.ts";
import type { Mode, Rival } from "./rival.ts";
import { isBusy, SCENARIO_TEXTS, type Scenario } from "./scenario.ts";
import { runTrial, type Trial } from "./trial.ts";
import { ZombieWatch } from "./zombies.ts";

export interface ContestOptions {
  readonly effort: Effort;
  /** Null: it is not on this machine. */
  readonly newRival: (
    entrant: Entrant,
    mode: Mode,
    parameters: Readonly<Record<string, string>>,
  ) => Rival | null;
  readonly pgbench: string;
  readonly cleanUps: CleanUps;
  readonly clock: Clock;
  readonly say: (line: string) => void;
  /** Called after every sample: what was measured shall not be lost. */
  readonly keep: () => void;
}

/** A rival that fell down is built anew this often, and then left out. */
const REBUILDS_MAX = 2;

export class Contest {
  readonly #options: ContestOptions;
  readonly samples: Sample[];
  readonly bringUps: BringUp[];
  readonly described: Described[];

  constructor(
    options: ContestOptions,
    earlier: {
      readonly samples: readonly Sample[];
      readonly bringUps: readonly BringUp[];
      readonly described: readonly Described[];
    },
  ) {
    this.#options = options;
    this.samples = [...earlier.samples];
    this.bringUps = [...earlier.bringUps];
    this.described = [...earlier.described];
  }

  async run(): Promise<void> {
    const { effort } = this.#options;
    for (const mode of effort.modes) {
      for (const isLoaded of [false, true]) {
        for (const entrant of effort.entrants) await this.#measure(entrant, mode, isLoaded);
      }
    }
  }

  /** From nothing to writers at work; what is made is removed at the latest with everything else. */
  async enter(entrant: Entrant, mode: Mode, isLoaded: boolean): Promise<Arena | null> {
    const { newRival, clock, cleanUps, say } = this.#options;
    const rival = newRival(entrant, mode, isLoaded ? BUSY_PARAMETERS : {});
    if (rival === null) {
      say(`bench: ${nameOf(entrant)} is not on this machine, and is left out`);
      return null;
    }
    const fromMs = clock.nowMs();
    const arena = await openArena(rival, cleanUps, clock);
    const tookMs = clock.nowMs() - fromMs;
    if (!isLoaded) this.bringUps.push({ ...entrant, mode, tookMs, atWallMs: clock.wallMs() });
    this.#describe(rival);
    say(`bench: ${nameOf(entrant)} ${mode}: two standbys stream after ${seconds(tookMs)}`);
    if (isLoaded) await loadTables(await this.#busyPlace(arena));
    arena.writers.start();
    return arena;
  }

  /**
   * One failure, and what there is to say of it.
   *
   * @param phase the share of the rival's loop by which it is put off. A rival comes to rest at a turn of its loop, so without that every
   * failure would fall on the same moment of the loop.
   */
  async fail(arena: Arena, scenario: Scenario, condition: Condition, phase = 0): Promise<Sample> {
    const { rival } = arena;
    const { clock, say, keep } = this.#options;
    const { system, tuning, mode } = rival;
    await prepareFor(scenario, arena, clock);
    await clock.sleep(phase * (rival.loopMs ?? 0));
    const load = loadavg()[0] ?? Number.NaN;
    const trial = await (isBusy(scenario) ? this.#busyTrial(arena, scenario) : this.#trial(arena, scenario));
    const sample: Sample = { system, tuning, mode, scenario, condition, load, ...trial };
    this.samples.push(sample);
    keep();
    const { gapMs, worstWriterMs, wholeMs, lost, problem } = trial;
    const rest = [
      `worst writer ${seconds(worstWriterMs)}`,
      wholeMs === null ? "did not recover" : `full redundancy after ${seconds(wholeMs)}`,
      `${trial.acknowledged} rows checked`,
      ...(lost > 0 ? [`${lost} ROWS LOST`] : []),
      ...(problem === null ? [] : [problem]),
    ];
    const title = SCENARIO_TEXTS[scenario].title;
    const where = condition === "plain" ? "" : ` (${condition})`;
    say(`bench: ${nameOf(rival)} ${mode}: ${title}${where}: ${seconds(gapMs)}, ${rest.join(", ")}`);
    return sample;
  }

  #trial(arena: Arena, scenario: Scenario): Promise<Trial> {
    const { clock } = this.#options;
    const zombies = new ZombieWatch(clock);
    return runTrial(scenario, { ...arena, clock }).finally(() => zombies.end());
  }

  async #busyTrial(arena: Arena, scenario: Scenario): Promise<Trial> {
    const sessions = await startSessions(await this.#busyPlace(arena));
    try {
      const trial = await this.#trial(arena, scenario);
      if (trial.problem !== null) return trial;
      const { acknowledged, lost } = await sessions.count(await primaryOf(arena));
      return { ...trial, acknowledged: trial.acknowledged + acknowledged, lost: trial.lost + lost };
    } finally {
      sessions.end();
    }
  }

  async #busyPlace(arena: Arena): Promise<BusyPlace> {
    const { pgbench, clock } = this.#options;
    const { rival, password } = arena;
    return { pgbench, servers: rival.servers, primary: await primaryOf(arena), password, clock };
  }

  async #measure(entrant: Entrant, mode: Mode, isLoaded: boolean): Promise<void> {
    const { effort, cleanUps, say } = this.#options;
    const wanted = effort.scenarios
      .filter((scenario) => isBusy(scenario) === isLoaded)
      .flatMap((scenario) => {
        const runs = effort.runs(entrant, scenario);
        return Array.from({ length: runs }, (_, run) => ({ scenario, phase: run / runs }));
      });
    let falls = 0;
    let arena: Arena | null = null;
    while (wanted.length > 0 && falls <= REBUILDS_MAX) {
      try {
        arena ??= await this.enter(entrant, mode, isLoaded);
        if (arena === null) return;
        const next = wanted.shift();
        if (next === undefined) break;
        const { problem } = await this.fail(arena, next.scenario, "plain", next.phase);
        if (problem !== null) throw new Error(problem);
      } catch (error) {
        falls += 1;
        // The others are measured still, but a table that lacks runs must not pass for whole.
        process.exitCode = 1;
        say(
          `bench: ${nameOf(entrant)} ${mode} failed: ${error instanceof Error ? error.message : String(error)}`,
        );
        arena = null;
        await cleanUps.run();
      }
    }
    await cleanUps.run();
  }

  #describe({ system, tuning, mode, version, settings }: Rival): void {
    const at = this.described.findIndex(
      (each) => each.system === system && each.tuning === tuning && each.mode === mode,
    );
    if (at >= 0) this.described.splice(at, 1);
    this.described.push({ system, tuning, mode, version, settings });
  }
}

function seconds(durationMs: number): string {
  return durationMs < 1_000 ? `${Math.round(durationMs)} ms` : `${(durationMs / 1000).toFixed(1)} s`;
}
