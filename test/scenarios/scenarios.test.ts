/**
 * Stories with their outcome. A scenario is a text file: prose, and commands on lines that begin with `> `; the indented
 * lines below a command say what came of it. `make record` writes those lines anew (read the diff before you commit it).
 */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { COMMANDS } from "./runner/commands.ts";
import { Story } from "./runner/story.ts";

const PROMPT = "> ";
const INDENT = "    ";
const LEAST_SCENARIOS = 12;
const isRecording = process.env["RECORD"] === "1";

const scenarios = readdirSync(import.meta.dir)
  .filter((name) => name.endsWith(".txt"))
  .sort();

/** Plays a scenario. @returns its text with what came of it this time. */
function play(text: string): string {
  let story: Story | null = null;
  const lines: string[] = [];
  for (const line of text.trimEnd().split("\n")) {
    if (line.startsWith(INDENT)) continue;
    lines.push(line);
    if (!line.startsWith(PROMPT)) continue;
    story ??= ready(3, []);
    const [name = "", ...args] = line.slice(PROMPT.length).trim().split(/\s+/);
    if (name === "cluster") {
      story = ready(Number(args[0]), args.slice(1));
      continue;
    }
    const command = COMMANDS[name];
    if (command === undefined)
      throw new Error(`unknown command '${name}'; there are ${Object.keys(COMMANDS).join(", ")}`);
    command(story, args);
    lines.push(...story.narrator.take().map((outcome) => `${INDENT}${outcome}`));
  }
  return `${lines.join("\n")}\n`;
}

/** `cluster 5 k=2 degrade running`; where nothing is said: one synchronous standby, `block`, and not initialised. */
function ready(members: number, options: readonly string[]): Story {
  const story = new Story(members, {
    mode: "quorum",
    synchronousStandbys: options.includes("k=2") ? 2 : 1,
    onQuorumLoss: options.includes("degrade") ? "degrade" : "block",
  });
  if (!options.includes("running")) return story;
  COMMANDS["initialize"]?.(story, ["m1"]);
  story.settle();
  story.narrator.take();
  return story;
}

test("the scan found the scenarios", () => {
  expect(scenarios.length).toBeGreaterThanOrEqual(LEAST_SCENARIOS);
});

describe("scenario", () => {
  test.each(scenarios)("%s", (name) => {
    const file = join(import.meta.dir, name);
    const text = readFileSync(file, "utf8");
    const played = play(text);
    if (isRecording) writeFileSync(file, played);
    else expect(played).toBe(text);
  });
});

describe("the runner", () => {
  test("reports an outcome that is not the expected one", () => {
    expect(play("> show\n    m1 takes writes\n")).not.toContain("m1 takes writes");
  });

  test("keeps prose, and refuses an unknown command", () => {
    expect(play("Once upon a time.\n")).toBe("Once upon a time.\n");
    expect(() => play("> dance m1\n")).toThrow("unknown command 'dance'");
    expect(() => play("> boot\n")).toThrow("needs a member's name");
  });
});
