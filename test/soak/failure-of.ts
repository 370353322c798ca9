/** A script as a test plays it. */
import { tmpdir } from "node:os";
import { join } from "node:path";
import { play } from "./episode.ts";
import { readScript } from "./script.ts";
import { loadSubjects, type Subject } from "./subject.ts";

/** @returns what failed; null: nothing. */
export async function failureOf(text: string, ...more: readonly Subject[]): Promise<string | null> {
  const subjects = [...(await loadSubjects()), ...more];
  const script = readScript(
    text,
    subjects.flatMap(({ actions }) => actions),
  );
  const say = (line: string): void => void process.stdout.write(`${line}\n`);
  const { failure } = await play(script, {
    subjects,
    say,
    keepIn: join(tmpdir(), "soak"),
    isTimeUp: () => false,
  });
  return failure?.error.message ?? null;
}
