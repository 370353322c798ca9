/** Whether a command line that somebody reads and copies exists, with its options. */
import type { CliPorts } from "../../src/cli/client/ports.ts";
import { createProgram } from "../../src/cli/program/program.ts";

type Command = ReturnType<typeof createProgram>;

let printed = "";
const ports = { version: "0", terminal: { out: (text: string) => (printed += text) } };
export const PROGRAM: Command = createProgram(ports as unknown as CliPorts, () => undefined);

/** What `--help` prints. */
export function helpOf(command: Command): string {
  printed = "";
  command.outputHelp();
  return printed;
}

/** The examples in the help of every command. */
export function examplesInHelp(command: Command = PROGRAM): readonly string[] {
  const examples = helpOf(command)
    .split("\n")
    .flatMap((line) => /^ {2}(?:\d\. |\w+=\S+ |.*\| )?(guacamole .*?)(?: {2}|$)/.exec(line)?.[1] ?? []);
  return [...examples, ...command.commands.flatMap(examplesInHelp)];
}

/** What is wrong with `guacamole …`; null: nothing. */
export function commandFlaw(line: string): string | null {
  const [own = ""] = line.replaceAll(/'[^']*'|"[^"]*"/g, "…").split(/ (?:[|&>]|$)/);
  const [, ...words] = own.split(/\s+/);
  const path: string[] = [];
  let command = PROGRAM;
  for (const word of words) {
    const next = command.commands.find((each) => each.name() === word);
    if (next === undefined) break;
    command = next;
    path.push(word);
  }
  if (path.length === 0 && !isOption(words[0] ?? "")) return `there is no '${words[0]}'`;
  // A quoted word stands for any command.
  if (path.length > 0 && command.commands.length > 0 && words[path.length] !== "…")
    return `'${path.join(" ")}' is no whole command`;
  const unknown = words
    .slice(0, words.includes("--") ? words.indexOf("--") : undefined)
    .filter(isOption)
    .map((word) => word.replace(/=.*/, ""))
    .find(
      (word) =>
        !["-h", "--help"].includes(word) &&
        !command.options.some(({ short, long }) => word === short || word === long),
    );
  return unknown === undefined ? null : `'${path.join(" ")}' has no ${unknown}`;
}

const isOption = (word: string) => /^--?[a-z]/.test(word);
