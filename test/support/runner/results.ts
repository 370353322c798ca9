/**
 * The results of the long tests, kept outside git. Each try of a file is one small file, named after the content that was tested. So a killed
 * run loses only the tries that were under way, and the directories of several machines can be copied together.
 */

import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { ROOT } from "../source-tree.ts";
import type { Counts } from "./test-report.ts";

export const RESULTS_DIRECTORY = join(ROOT, ".tools/results");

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
  readonly #handedIn: readonly string[];

  /** @param handedIn a directory with the results of other machines, at any depth. It is only read. */
  constructor(directory: string, handedIn: string | null = null) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
    this.#handedIn = handedIn === null ? [] : pathsBelow(handedIn);
  }

  /** Oldest first. */
  triesOf(key: string): readonly Try[] {
    const isOfKey = (name: string) => name.startsWith(`${key}.`) && name.endsWith(".json");
    return [
      ...readdirSync(this.#directory)
        .filter(isOfKey)
        .map((name) => join(this.#directory, name)),
      ...this.#handedIn.filter((path) => isOfKey(basename(path))),
    ]
      .map((path) => JSON.parse(readFileSync(path, "utf8")) as Try)
      .toSorted((one, other) => one.atMs - other.atMs);
  }

  add(key: string, made: Try): void {
    const path = join(this.#directory, `${key}.${crypto.randomUUID()}`);
    writeFileSync(path, `${JSON.stringify(made)}\n`, { flush: true });
    renameSync(path, `${path}.json`);
  }
}

function pathsBelow(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).map((path) => join(directory, path));
}
