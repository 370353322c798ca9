/**
 * The results of the long tests, kept outside git. Each try of a file is one small file, named after the content that was tested. So a killed
 * run loses only the tries that were under way, and the directories of several machines can be copied together.
 */

import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Counts } from "./test-report.ts";

export interface Try {
  /** For whoever reads the directory. */
  readonly path: string;
  readonly counts: Counts;
  /** It ran with `--complete`, or has skipped nothing. */
  readonly isComplete: boolean;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly atMs: number;
}

/** `flaky`: it has both passed and failed on the same content. No further try changes that. */
export type Standing = "passed" | "flaky" | "failed" | "not run";

/** @param maySkip false: a try that has skipped tests was made where something is missing, and proves nothing of those. */
export function standingOf(tries: readonly Try[], maySkip: boolean): Standing {
  const hasFailed = tries.some(({ counts }) => counts.failed > 0);
  const hasPassed = tries.some((each) => each.counts.failed === 0 && (maySkip || each.isComplete));
  if (hasFailed) return hasPassed ? "flaky" : "failed";
  return hasPassed ? "passed" : "not run";
}

export class Results {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  /** Oldest first. */
  triesOf(key: string): readonly Try[] {
    return readdirSync(this.#directory)
      .filter((name) => name.startsWith(`${key}.`) && name.endsWith(".json"))
      .map((name) => JSON.parse(readFileSync(join(this.#directory, name), "utf8")) as Try)
      .toSorted((one, other) => one.atMs - other.atMs);
  }

  add(key: string, made: Try): void {
    const path = join(this.#directory, `${key}.${crypto.randomUUID()}`);
    writeFileSync(path, `${JSON.stringify(made)}\n`, { flush: true });
    renameSync(path, `${path}.json`);
  }
}
