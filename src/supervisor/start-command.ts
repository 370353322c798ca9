import { join } from "node:path";
import { renderRequiredCapacity } from "../postgres/parameters/required-capacity.ts";
import { renderRaisedLimits, type StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { Parts } from "./parts.ts";

/**
 * The command that starts PostgreSQL with the configuration, and with at least `needed` and the capacity that its data requires, if the files
 * have less.
 *
 * @throws {RequestRefused} if nothing was configured yet.
 */
export async function startCommand(
  { installation: { binDirectory, major }, paths: { dataDirectory }, configuration, log }: Parts,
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
