/** docs/reference/commands.md is generated from the program, and the help of each command is complete. */
import { expect, test } from "bun:test";
import type { Argument, CommandUnknownOpts as Command, Option } from "@commander-js/extra-typings";
import { clientCommand } from "../../src/cli/client/client-command.ts";
import { EXIT } from "../../src/cli/client/exit-code.ts";
import * as member from "../../src/consensus/worker-protocol.ts";
import { helpOf, PROGRAM } from "../support/command-flaws.ts";
import { expectGenerated, markdownTable } from "../support/generated.ts";

const PAGE = "docs/reference/commands.md";
const SHARED: readonly Option[] = clientCommand("any").options;

const EXITS_OF_RUN: Readonly<Record<Extract<keyof typeof member, `EXIT_${string}`>, string>> = {
  EXIT_DIVERGED: "this member's state has diverged from the majority's; a restart does not help",
  EXIT_CONSENSUS_BROKEN: "a bug in guacamole's consensus",
  EXIT_DISK_FULL: "the disk with guacamole's own files is full; restart it once there is space",
  EXIT_DISK_FAILED: "that disk failed during a write",
  EXIT_REMOVED: "this member was removed, or runs on a copy or snapshot of its disk; a restart does not help",
};

const childrenOf = (command: Command): readonly Command[] =>
  command
    .createHelp()
    .visibleCommands(command)
    .filter((each) => each.name() !== "help");
const withChildren = (command: Command): readonly Command[] => [
  command,
  ...childrenOf(command).flatMap(withChildren),
];
const nameOf = (command: Command): string =>
  command.parent === PROGRAM || command.parent === null
    ? command.name()
    : `${nameOf(command.parent)} ${command.name()}`;

const all = childrenOf(PROGRAM).flatMap(withChildren);
const leaves = all.filter((command) => command.commands.length === 0);

test("the help of each command has an example", () => {
  expect(leaves.length).toBeGreaterThan(100);
  expect(
    leaves.filter((command) => !/^Examples?:\n.*guacamole /ms.test(helpOf(command))).map(nameOf),
  ).toEqual([]);
});

test("each command, argument and option says what it is", () => {
  const isBare = (command: Command) =>
    command.description() === "" ||
    [...command.registeredArguments, ...command.options].some(({ description }) => description === "");
  expect(all.filter(isBare).map(nameOf)).toEqual([]);
});

test("the page has the shared options", () => {
  expectGenerated(PAGE, "shared options", markdownTable(["option", "meaning"], SHARED.map(optionRow)));
});

test("the page has the exit codes", () => {
  const rows = [...helpOf(PROGRAM).matchAll(/^ {2}(\d) {2}(.+)$/gm)].map(([, code = "", text = ""]) => [
    code,
    prose(text),
  ]);
  expect(rows.map(([code]) => Number(code))).toEqual(Object.values(EXIT));
  const ofRun = Object.entries(EXITS_OF_RUN).map(([name, text]) => [
    `${Reflect.get(member, name)}`,
    `only \`run\`: ${text}`,
  ]);
  expectGenerated(PAGE, "exit codes", markdownTable(["code", "meaning"], [...rows, ...ofRun]));
});

test("the page has each command", () => {
  const groups = [
    ...Map.groupBy(childrenOf(PROGRAM), (command) => command.helpGroup().replace(/^.*\n/s, "")),
  ];
  const link = (command: Command) => `[${command.name()}](#${command.name()})`;
  const index = groups.map(([group, commands]) => [group, commands.map(link).join(", ")]);
  const sections = groups.flatMap(([group, commands]) => [
    `## ${group}`,
    ...commands.flatMap(withChildren).flatMap(describeCommand),
  ]);
  expectGenerated(PAGE, "index", markdownTable(["group", "commands"], index));
  expectGenerated(PAGE, "commands", sections.join("\n\n"));
});

/** Its paragraphs. */
function describeCommand(command: Command): readonly string[] {
  const heading = `${command.parent === PROGRAM ? "###" : "####"} ${nameOf(command)}`;
  // An indented line of the help is a row of a list there.
  const text = prose(command.description()).replaceAll(/^ {2,}(\S+) {2,}/gm, "- `$1`: ");
  if (command.commands.length > 0) return [heading, text];
  const own = command.options.filter(
    (option) => !option.hidden && !SHARED.some((each) => isSame(each, option)),
  );
  const rows = [...command.registeredArguments.map(argumentRow), ...own.map(optionRow)];
  const usage = ["guacamole", nameOf(command), ...command.registeredArguments.map(placeholderOf)].join(" ");
  return [
    heading,
    `\`${usage}\``,
    text + sharedSentence(command),
    ...(rows.length === 0 ? [] : [markdownTable(["argument or option", "meaning"], rows)]),
  ];
}

function sharedSentence({ options }: Command): string {
  const taken = SHARED.filter((shared) => options.some((option) => isSame(shared, option)));
  if (taken.length === SHARED.length) return "";
  if (taken.length === 0) return " It takes none of the shared options.";
  return ` Of the shared options it takes ${taken.map(({ long }) => `\`${long}\``).join(", ")}.`;
}

function isSame(a: Option, b: Option): boolean {
  return a.flags === b.flags && a.description === b.description;
}

function placeholderOf(argument: Argument): string {
  const name = argument.name() + (argument.variadic ? "..." : "");
  return argument.required ? `<${name}>` : `[${name}]`;
}

function argumentRow(argument: Argument): readonly string[] {
  return [`\`${placeholderOf(argument)}\``, prose(PROGRAM.createHelp().argumentDescription(argument))];
}

function optionRow(option: Option): readonly string[] {
  const text = prose(PROGRAM.createHelp().optionDescription(option));
  return [`\`${option.flags}\``, option.mandatory ? `required: ${text}` : text];
}

/** The help is plain text, in which these would be taken for Markdown. */
function prose(text: string): string {
  return text.replaceAll(/[\\*[~]/g, "\\$&").replaceAll("<", "&lt;");
}
