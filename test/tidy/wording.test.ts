/** The recordings in `test/wording`, which `make record` rewrites, match the messages of the source. */

import { expect, test } from "bun:test";
import { ROOT, readTypeScript } from "../support/source-tree.ts";
import { follow, type Message, type Sources, sameAs } from "../support/wording/follow.ts";
import { namesUsedIn } from "../support/wording/names.ts";
import { type Recording, readRecordings, writeRecordings } from "../support/wording/recordings.ts";
import { messagesIn } from "../support/wording/syntax.ts";

/** How far back a message is looked for in its file's history. */
const COMMITS_MAX = 20;

const messagesOf = (path: string, text: string): readonly Message[] =>
  messagesIn({ path, text }).map(({ pieces }) => pieces);
const git = (...args: readonly string[]): string =>
  Bun.spawnSync(["git", ...args], { cwd: ROOT }).stdout.toString();

const sources: Sources = {
  now: new Map(readTypeScript("src").map(({ path, text }) => [path, messagesOf(path, text)])),
  whenItHad: (path, message) =>
    git("log", `--max-count=${COMMITS_MAX}`, "--format=%H", "--", path)
      .split("\n")
      .filter((commit) => commit !== "")
      .values()
      .map((commit) => messagesOf(path, git("show", `${commit}:${path}`)))
      .find((messages) => messages.some(sameAs(message))) ?? null,
};
const tests = readTypeScript("test").filter(
  ({ path }) => !/^test\/(?:support\/wording\/|unit\/support\/wording\.)/.test(path),
);
const used = new Set(tests.flatMap(namesUsedIn));

test("each recording is a message of the source (make record)", () => {
  const outcomes = readRecordings()
    .filter(({ name }) => used.has(name))
    .map((recording) => ({ recording, followed: follow(recording, sources) }));
  const wanted = outcomes.map(({ recording, followed }) => ("problem" in followed ? recording : followed));
  if (process.env["RECORD"] === "1") writeRecordings(wanted);
  const problems = outcomes.flatMap(({ recording: { name, path }, followed }) =>
    "problem" in followed ? [`${name} (${path}): ${followed.problem}`] : [],
  );
  expect(problems, "correct these lines of test/wording by hand").toEqual([]);
  const byName = (recordings: readonly Recording[]) =>
    Object.fromEntries(recordings.map((each) => [each.name, each]));
  expect(byName(readRecordings()), "run: make record").toEqual(byName(wanted));
});

test("each name that a test uses has one recording", () => {
  const byName = Map.groupBy(readRecordings(), ({ name }) => name);
  expect(used.size).toBeGreaterThan(0);
  expect([...used].filter((name) => byName.get(name)?.length !== 1)).toEqual([]);
});
