/**
 * The commands that run as long as their host. They do not load the code for the other commands, which would stay in
 * memory.
 */
import { Command } from "@commander-js/extra-typings";
import type { CliPorts } from "../client/ports.ts";
import { runCommand, superviseCommand } from "./process-commands.ts";
import { runCommandLine, settle } from "./run-command-line.ts";

/** Whether this command line is for `runProcessProgram`. */
export function runsProcess([command]: readonly string[]): boolean {
  return command === "run" || command === "supervise";
}

/** `runProgram` for `run` and `supervise`. */
export function runProcessProgram(ports: CliPorts, argv: readonly string[]): Promise<number> {
  return runCommandLine(ports, argv, (own, finish) =>
    settle(
      new Command("guacamole").addCommand(runCommand(own, finish)).addCommand(superviseCommand(own, finish)),
      ports,
    ),
  );
}
