/**
 * A reduced command line for `run` and `supervise`, whose processes run as long as their host. It avoids
 * loading the code of the other commands, which would stay in memory.
 */
import { Command } from "@commander-js/extra-typings";
import type { CliPorts } from "../client/ports.ts";
import { runCommand, superviseCommand } from "./process-commands.ts";
import { configureExitAndOutput, runCommandLine } from "./run-command-line.ts";

/** Does the same as `runProgram`, but knows only the commands `run` and `supervise`. */
export function runDaemonCommandLine(ports: CliPorts, argv: readonly string[]): Promise<number> {
  return runCommandLine(ports, argv, (commandPorts, finish) =>
    configureExitAndOutput(
      new Command("guacamole")
        .addCommand(runCommand(commandPorts, finish))
        .addCommand(superviseCommand(commandPorts, finish)),
      ports,
    ),
  );
}
