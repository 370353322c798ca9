import type { CliError } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { withoutControls } from "./render-table.ts";

/** Prints an error to standard error, as text or as one line of JSON. */
export function printError({ terminal }: CliPorts, error: CliError, isJson: boolean): void {
  if (isJson) {
    const problem = error.problem ?? {
      detail: [error.message, ...error.furtherErrors].join(" "),
      ...(error.hint === null ? {} : { hint: error.hint }),
    };
    terminal.err(`${JSON.stringify(problem)}\n`);
    return;
  }
  terminal.err(`guacamole: ${error.message}\n`);
  for (const line of error.furtherErrors) terminal.err(`  ${withoutControls(line)}\n`);
  if (error.hint !== null) terminal.err(`  ${error.hint}\n`);
}
