/** What the commands that work on a stopped member's files have in common. */
import { Command, Option } from "@commander-js/extra-typings";
import type { Result } from "../../base/result.ts";
import { outputOption } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { MemberPaths } from "./recover-ports.ts";

/** Creates a command that works on this host's files, and so has no options for an endpoint or a token. */
export function offlineCommand(name: string) {
  return new Command(name).addOption(outputOption());
}

/** Creates an offline command that works on a member's data directory. */
export function dataDirCommand(name: string) {
  return offlineCommand(name)
    .option("--data-dir <dir>", "the member's data-dir (default: that of 'guacamole run' on this host)")
    .addOption(
      new Option(
        "--config <file>",
        "the member's configuration file, to find its data-dir and PostgreSQL's",
      ).conflicts("dataDir"),
    );
}

/**
 * Returns the member's data directory, from the option or else from its configuration file.
 * @throws {CliError} if the configuration file cannot be used.
 */
export async function memberPathsOf(
  ports: CliPorts,
  { dataDir, config }: { readonly dataDir?: string; readonly config?: string },
): Promise<MemberPaths> {
  if (dataDir !== undefined) return { dataDir };
  const configuredDir = await ports.recover.dataDirOf(config ?? null);
  if (!configuredDir.ok) throw new CliError(EXIT.usage, configuredDir.error);
  return { dataDir: configuredDir.value, ...(config === undefined ? {} : { configPath: config }) };
}

export function unwrap<T>(result: Result<T, string>): T {
  if (result.ok) return result.value;
  throw new CliError(EXIT.refused, result.error);
}
