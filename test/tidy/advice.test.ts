/** Each command line that a message of the program quotes is one that its parser accepts. */
import { expect, test } from "bun:test";
import { CommanderError, type CommandUnknownOpts } from "@commander-js/extra-typings";
import type { CliPorts } from "../../src/cli/client/ports.ts";
import { createProgram } from "../../src/cli/program/program.ts";
import { listFiles, readSource } from "../support/source-tree.ts";

const BLANK = "…";

/** Advice may name a command, and leave its arguments to the reader. */
const INCOMPLETE = [
  "missingArgument",
  "missingMandatoryOptionValue",
  "optionMissingArgument",
  "help",
  "helpDisplayed",
];

function disarm(command: CommandUnknownOpts): void {
  if (command.commands.length === 0) command.action(() => undefined);
  for (const each of command.commands) disarm(each);
}

/** Null: the line is right. */
function flawOf(line: string, incomplete = INCOMPLETE): string | null {
  const terminal = { out: () => undefined, err: () => undefined };
  const program = createProgram({ version: "0", terminal } as unknown as CliPorts, () => undefined);
  disarm(program);
  const words = line.match(/"[^"]*"|\S+/g)?.slice(1) ?? [];
  try {
    program.parse(words, { from: "user" });
    return null;
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    const code = error.code.replace("commander.", "");
    const isOfBlank = code === "invalidArgument" && /'(?:…|[A-Z]+)' is invalid/.test(error.message);
    return incomplete.includes(code) || isOfBlank ? null : error.message;
  }
}

/** With a blank for what is filled in at run time, and a line for each of `a|b`. */
function adviceIn(text: string): readonly string[] {
  const filled = text.replaceAll(/\$\{[^{}`\n]*\}/g, BLANK);
  const quoted = [
    ...filled.matchAll(/'(guacamole [a-z-][^'`\\\n]*)\\?'/g),
    ...filled.matchAll(/<Command text=\{?["`](guacamole [^"`]*)/g),
  ];
  return quoted.flatMap(([, line = ""]) => {
    const [choices] = /\S+\|\S+/.exec(line) ?? [];
    return choices === undefined ? [line] : choices.split("|").map((each) => line.replace(choices, each));
  });
}

const QUOTED = listFiles()
  .filter(({ path }) => path.startsWith("src/") && /\.tsx?$/.test(path))
  .flatMap((file) => adviceIn(readSource(file).text).map((line) => ({ line, path: file.path })));

const ADVICE = [...new Set(QUOTED.map(({ line }) => line))];

/** Help texts refer to other commands by name. Sentences of the state machine are left as they were released. */
const MAY_ONLY_NAME = /^src\/(?:cluster\/|cli\/.*(?:commands?|program)\.ts$)/;

/** Messages name these as the place for a change, or as a command that was typed or printed in full before. */
const ONLY_NAMED = [
  "adopt",
  "completion",
  "config set",
  "hba add",
  "join",
  "member set",
  "recover from-backup",
  "recover restore",
  "subscription set",
  "supervise",
].map((each) => `guacamole ${each}`);

const IN_MESSAGES = new Set(QUOTED.filter(({ path }) => !MAY_ONLY_NAME.test(path)).map(({ line }) => line));
const TO_TYPE = ["optionMissingArgument", "help", "helpDisplayed"];

test("advice was found", () => expect(ADVICE.length).toBeGreaterThan(100));

test("all advice is accepted", () => {
  const flaws = ADVICE.map((line) => [
    line,
    flawOf(line, IN_MESSAGES.has(line) && !ONLY_NAMED.includes(line) ? TO_TYPE : INCOMPLETE),
  ]).filter(([, flaw]) => flaw !== null);
  expect(flaws).toEqual([]);
});

test.each(["guacamole database show", "guacamole pause"])("would be reported in a message: %s", (line) =>
  expect(flawOf(line, TO_TYPE)).not.toBeNull(),
);

test.each([
  "guacamole stauts",
  "guacamole slot add a --databse b",
  "guacamole member reinit m1 m2",
  "guacamole config drift never",
])("would be reported: %s", (line) => expect(flawOf(line)).not.toBeNull());
