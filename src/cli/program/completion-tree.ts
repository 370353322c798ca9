import type { Argument, CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import type { CompletionCommand, CompletionValues } from "./completion.ts";
import { nameKindOf } from "./completion-values.ts";

/** Derives what a shell can complete from the definitions of a command and all its subcommands. */
export function completionsOf(command: CommandUnknownOpts, path = ""): CompletionCommand[] {
  const visibleCommands = command.createHelp().visibleCommands(command);
  const children = visibleCommands.filter((each) => command.commands.includes(each));
  const options = command.options.flatMap((option) => (option.long === undefined ? [] : [option]));
  const values = new Map<string, CompletionValues>();
  const [argument] = command.registeredArguments;
  const argumentValues = argument === undefined ? null : valuesOf(argument, argument.name());
  if (argumentValues !== null) values.set("", argumentValues);
  for (const option of options.filter(({ required, optional }) => required || optional))
    values.set(option.long ?? "", valuesOf(option, placeholderOf(option)) ?? { choices: [] });
  const words = [
    ...children.map((each) => each.name()),
    ...options.flatMap(({ long }) => long ?? []),
    "--help",
  ];
  const childCompletions = children.flatMap((each) =>
    completionsOf(each, path === "" ? each.name() : `${path} ${each.name()}`),
  );
  return [{ path, words, values }, ...childCompletions];
}

function placeholderOf({ flags }: Option): string {
  return /[<[]([a-z]+)/.exec(flags)?.[1] ?? "";
}

function valuesOf(
  { argChoices }: Pick<Argument | Option, "argChoices">,
  placeholder: string,
): CompletionValues | null {
  if (argChoices !== undefined) return { choices: argChoices };
  // The argument of `config set` has the form NAME=VALUE, so a parameter name is completed with `=`.
  if (placeholder === "values") return { kind: "parameter", suffix: "=" };
  const kind = nameKindOf(placeholder);
  return kind === null ? null : { kind };
}
