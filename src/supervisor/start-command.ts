import { join } from "node:path";
import { renderCapacityArguments } from "../postgres/parameters/required-capacity.ts";
import { renderRaisedLimits, type StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { SupervisorComponents } from "./components.ts";

/**
 * Returns the command that starts PostgreSQL with the current configuration. If the configuration files set
 * limits such as `max_connections` lower than `minimumLimits`, or lower than the data requires, the command
 * raises those limits.
 *
 * @throws {RequestRefused} if nothing was configured yet.
 */
export async function startCommand(
  {
    installation: { binDirectory, major },
    paths: { dataDirectory },
    configuration,
    log,
  }: SupervisorComponents,
  minimumLimits: StandbyLimits,
): Promise<readonly string[]> {
  const commandLine = configuration.commandLine();
  const program = join(binDirectory, "postgres");
  const settings = configuration.settingsForFiles;
  if (settings === null) return [program, ...commandLine];
  const raisingOptions = [
    // If both lists raise a parameter, the last option wins, and that one never has the smaller value.
    ...(await renderCapacityArguments({ binDirectory, dataDirectory, commandLine, major })),
    ...(await renderRaisedLimits({
      binDirectory,
      dataDirectory,
      commandLine,
      settings,
      needed: minimumLimits,
    })),
  ];
  if (raisingOptions.length > 0) log.warn("supervisor.limits.raised", { to: raisingOptions.join(" ") });
  return [program, ...commandLine, ...raisingOptions];
}
