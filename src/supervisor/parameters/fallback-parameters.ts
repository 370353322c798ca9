/** Chooses the parameters with which PostgreSQL is started after a start with the desired ones has failed. */
import type { Parameters } from "../../cluster/parameters/parameters.ts";

/**
 * Returns the parameters of the last successful start, without its archive where the desired parameters rule
 * that out. A drill must not get back the archive with which its host ran before, and no start fails because
 * archiving is off or because of an `archive_command`.
 */
export function fallbackParametersOf(lastStarted: Parameters, desired: Parameters): Parameters {
  const { archive_mode: mode, archive_library: library, archive_command: command } = desired;
  return {
    ...lastStarted,
    ...(mode === "off" ? { archive_mode: mode } : {}),
    ...(library === "" && command !== undefined
      ? { archive_library: library, archive_command: command }
      : {}),
  };
}
