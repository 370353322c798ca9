import { Command } from "@commander-js/extra-typings";
import { formatResult, outputOption } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";

/** `guacamole version` */
export function versionCommand(ports: CliPorts) {
  return new Command("version")
    .summary("print the version")
    .description("Prints the version of this binary.")
    .addOption(outputOption())
    .addHelpText("after", "\nExample:\n  guacamole version --output json")
    .action(({ output }) => {
      const value = { version: ports.version };
      ports.terminal.out(formatResult(output, value, ({ version }) => `guacamole ${version}\n`));
    });
}
