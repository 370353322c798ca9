/** Runs a command line and returns its exit code. Errors go to standard error, as text or as JSON. */
import { CommanderError, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { adjustErrorAfterChange } from "../client/after-change.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { printError } from "../client/print-error.ts";

/**
 * Runs one command line (without the program's name), and returns the exit code.
 *
 * @param create defines the program. A command that chooses its own exit code, such as one that runs a
 * process, passes that code to `finish`.
 */
export async function runCommandLine(
  ports: CliPorts,
  argv: readonly string[],
  create: (ports: CliPorts, finish: (exitCode: number) => void) => CommandUnknownOpts,
): Promise<number> {
  let exitCode: number = EXIT.ok;
  let hasChanged = false;
  const onChange = () => {
    hasChanged = true;
  };
  const successMessages: string[] = [];
  const program = create(
    { ...ports, onChange, printOnSuccess: (message) => successMessages.push(message) },
    (code) => {
      exitCode = code;
    },
  );
  try {
    await program.parseAsync([...argv], { from: "user" });
    for (const message of successMessages) ports.terminal.err(message);
    return exitCode;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    if (!(error instanceof CliError)) throw error;
    const reportedError = hasChanged ? adjustErrorAfterChange(error) : error;
    printError(ports, reportedError, isJsonWanted(argv));
    return reportedError.exitCode;
  }
}

function isJsonWanted(argv: readonly string[]): boolean {
  return argv.some(
    (each, at) =>
      ["--output=json", "-ojson"].includes(each) ||
      (each === "json" && ["--output", "-o"].includes(argv[at - 1] ?? "")),
  );
}

/**
 * Configures how a command and all its subcommands exit and where they write, because subcommands do not
 * inherit these settings.
 *
 * @param explainUnknown returns a better error message for an unknown command, or null if there is none.
 */
export function configureExitAndOutput(
  command: CommandUnknownOpts,
  ports: CliPorts,
  explainUnknown: () => string | null = () => null,
): CommandUnknownOpts {
  command
    .exitOverride()
    // This lower minimum makes the help wrap descriptions even when the longest command names leave only a
    // narrow column.
    .configureHelp({ minWidthToWrap: 30 })
    .configureOutput({
      writeOut: (text) => ports.terminal.out(text),
      writeErr: (text) => ports.terminal.err(text),
      outputError: (text, write) => {
        const isUnknownCommand = /^error: (unknown command|too many arguments)/.test(text);
        const message = (isUnknownCommand ? explainUnknown() : null) ?? text.replace(/^error: /, "");
        write(`guacamole: ${message}`);
      },
    });
  for (const each of command.commands) configureExitAndOutput(each, ports, explainUnknown);
  return command;
}
