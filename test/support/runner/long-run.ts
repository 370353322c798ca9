/** The long parts, file by file: which of them are still to run on this content, and the table of all. */

import { type Share, shareOf } from "../share.ts";
import { type Results, type Standing, standingOf, type Try } from "./results.ts";
import type { Runs, TestRun } from "./runs.ts";
import type { Ended } from "./tally.ts";
import { add, type Counts, NOTHING } from "./test-report.ts";

export interface LongRunSettings {
  /** Each run is one file. */
  readonly parts: ReadonlyMap<string, Runs>;
  readonly shard: Share;
  readonly results: Results;
  /** Names a run and the content that it tests. Each call of the outer function looks at the files anew. */
  readonly readKeys: () => (run: TestRun) => string;
  readonly maySkip: boolean;
}

interface Entry {
  readonly part: string;
  readonly key: string;
}

const STANDINGS: readonly Standing[] = ["passed", "flaky", "failed", "not run"];

export class LongRun {
  readonly #settings: LongRunSettings;
  /** The runs of this shard. They are dealt out in turn, so that each machine gets a share of each part. */
  readonly #entries: ReadonlyMap<TestRun, Entry>;

  constructor(settings: LongRunSettings) {
    const { parts, shard, readKeys } = settings;
    const keyOf = readKeys();
    this.#settings = settings;
    this.#entries = new Map(
      shareOf(
        [...parts].flatMap(([part, runs]) => runs.map((run) => ({ part, run }))),
        shard,
      ).map(({ part, run }) => [run, { part, key: keyOf(run) }]),
    );
  }

  /** The files that have no result, and after all of them those that have failed. */
  get remaining(): Runs {
    const runs = [...this.#entries.keys()];
    return (["not run", "failed"] as const).flatMap((wanted) =>
      runs.filter((run) => this.#standingOf(run) === wanted),
    );
  }

  /** An interrupted try says nothing, and neither does one during which somebody has changed what it tests. */
  note(run: TestRun, { counts, seconds, cpuSeconds, isInterrupted }: Ended, atMs: number): void {
    const { results, readKeys, maySkip } = this.#settings;
    const key = this.#entries.get(run)?.key;
    if (key === undefined || isInterrupted || readKeys()(run) !== key) return;
    results.add(key, {
      path: run.path,
      counts,
      isComplete: !maySkip || counts.skipped === 0,
      seconds,
      cpuSeconds,
      atMs,
    });
  }

  /** Of each file's latest try. A file that is flaky, or has no result, counts as one failure. */
  get counts(): Counts {
    return [...this.#entries.keys()].reduce((sum, run) => {
      const standing = this.#standingOf(run);
      const last = standing === "not run" ? NOTHING : (this.#triesOf(run).at(-1)?.counts ?? NOTHING);
      return add(sum, standing === "passed" ? last : { ...last, failed: Math.max(1, last.failed) });
    }, NOTHING);
  }

  /** A row for each part, and then each file that is flaky or has failed. */
  get table(): string {
    const all = [...this.#entries].map(([run, { part }]) => ({
      run,
      part,
      standing: this.#standingOf(run),
      seconds: this.#triesOf(run).at(-1)?.seconds ?? 0,
      cpuSeconds: this.#triesOf(run).at(-1)?.cpuSeconds ?? 0,
    }));
    const rowOf = (name: string, files: typeof all) => [
      name,
      ...STANDINGS.map((wanted) => String(files.filter(({ standing }) => standing === wanted).length)),
      ...(["seconds", "cpuSeconds"] as const).map((time) =>
        (files.reduce((sum, file) => sum + file[time], 0) / 60).toFixed(1),
      ),
    ];
    const rows = [
      ["files of", ...STANDINGS, "minutes", "CPU min"],
      ...[...Map.groupBy(all, ({ part }) => part)].map(([part, files]) => rowOf(part, files)),
      rowOf("all", all),
    ];
    const width = Math.max(...rows.map(([name = ""]) => name.length));
    const bad = all.filter(({ standing }) => standing === "flaky" || standing === "failed");
    return [
      ...rows.map(
        ([name = "", ...cells]) => `${name.padEnd(width)}${cells.map((cell) => cell.padStart(9)).join("")}`,
      ),
      ...bad.map(({ run, part, standing }) => `${standing}: ${run.path} (${part})`),
      "",
    ].join("\n");
  }

  #triesOf(run: TestRun): readonly Try[] {
    return this.#settings.results.triesOf(this.#entries.get(run)?.key ?? "");
  }

  #standingOf(run: TestRun): Standing {
    return standingOf(this.#triesOf(run), this.#settings.maySkip);
  }
}
