import { join } from "node:path";
import type { Log } from "../base/log.ts";
import { renderRequiredCapacity } from "../postgres/parameters/required-capacity.ts";
import { renderRaisedLimits, type StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { Configuration } from "./configuration.ts";

export interface StartCommandOptions {
  readonly binDirectory: string;
  readonly major: number;
  readonly dataDirectory: string;
  readonly configuration: Configuration;
  readonly log: Log;
}

/**
 * The command that starts PostgreSQL with the configuration, and with at least `needed` and the capacity that its data requires, if the files
 * have less.
 *
 * @throws {RequestRefused} if nothing was configured yet.
 */
export async function startCommand(
  { binDirectory, major, dataDirectory, configuration, log }: StartCommandOptions,
  needed: StandbyLimits,
): Promise<readonly string[]> {
  const commandLine = configuration.commandLine();
  const program = join(binDirectory, "postgres");
  const settings = configuration.written;
  if (settings === null) return [program, ...commandLine];
  const raised = [
    // The last option wins, and is never the smaller value.
    ...(await renderRequiredCapacity({ binDirectory, dataDirectory, commandLine, major })),
    ...(await renderRaisedLimits({ binDirectory, dataDirectory, commandLine, settings, needed })),
  ];
  if (raised.length > 0) log.warn("supervisor.limits.raised", { to: raised.join(" ") });
  return [program, ...commandLine, ...raised];
}
