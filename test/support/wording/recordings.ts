/** The files of `test/wording/messages`, one for each layer of `src`. Below the path of a source file stand its quoted messages, each with its name. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../source-tree.ts";

export interface Recording {
  /** What tests call it. The name stays when the message is reworded. */
  readonly name: string;
  /** The source file that has the message. */
  readonly path: string;
  /** In the notation of `notation.ts`. */
  readonly text: string;
}

const DIRECTORY = join(ROOT, "test", "wording", "messages");

export function readRecordings(): readonly Recording[] {
  return readdirSync(DIRECTORY).flatMap((file) =>
    parseRecordings(readFileSync(join(DIRECTORY, file), "utf8")),
  );
}

/** @throws {Error} for a line that is neither a path nor a recording below one. */
export function parseRecordings(text: string): readonly Recording[] {
  let path: string | null = null;
  return text.split("\n").flatMap((line) => {
    if (line.startsWith("src/")) path = line;
    if (line === "" || line === path) return [];
    const [, name, recorded] = /^ {2}([a-z0-9-]+): (.+)$/.exec(line) ?? [];
    if (path === null || name === undefined || recorded === undefined)
      throw new Error(`this is neither the path of a source file nor '  name: message' below one: ${line}`);
    return [{ name, path, text: recorded }];
  });
}

export function writeRecordings(recordings: readonly Recording[]): void {
  const sorted = recordings.toSorted(
    (one, other) => compare(one.path, other.path) || compare(one.name, other.name),
  );
  const files = Map.groupBy(sorted, ({ path }) => `${path.split("/")[1]}.txt`);
  for (const file of readdirSync(DIRECTORY)) if (!files.has(file)) rmSync(join(DIRECTORY, file));
  for (const [file, own] of files) {
    const sections = [...Map.groupBy(own, ({ path }) => path)].map(
      ([path, each]) => `${path}\n${each.map(({ name, text }) => `  ${name}: ${text}\n`).join("")}`,
    );
    writeFileSync(join(DIRECTORY, file), sections.join("\n"));
  }
}

function compare(one: string, other: string): number {
  return one < other ? -1 : Number(one > other);
}
