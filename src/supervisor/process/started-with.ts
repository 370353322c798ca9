/**
 * The settings that a supervisor reads only when it starts. A member that needs other settings replaces the
 * supervisor (`replace-supervisor.ts`).
 */
import { createHash } from "node:crypto";
import type { Environment } from "../../system/program.ts";
import type { WatchdogMode } from "../failover/watchdog.ts";

export interface SupervisorStartSettings {
  /**
   * The directory of PostgreSQL's programs as it was given at the start, or null if none was given. After a
   * major upgrade the supervisor uses other programs.
   */
  readonly binDirectory: string | null;
  /** The watchdog's settings. Null if the watchdog is off. */
  readonly watchdog: { readonly mode: WatchdogMode; readonly device: string } | null;
  /**
   * The `environmentId` of the supervisor's environment. Null if a container, a service manager or a person
   * started the supervisor.
   */
  readonly environment: string | null;
}

/** The settings with which the member would start its supervisor. */
export interface DesiredStartSettings extends SupervisorStartSettings {
  /**
   * True if the member's configuration names the directory of PostgreSQL's programs. False if the member has
   * found the programs by itself.
   */
  readonly namesPrograms: boolean;
}

/**
 * The variable in which a member passes the `environmentId` to the supervisor that it starts. The supervisor
 * reports that value back, so the two agree whatever is added to the environment during the start.
 */
export const ENVIRONMENT_ID_VARIABLE = "GUACAMOLE_ENVIRONMENT_ID";

/**
 * Matches the variables that have no effect on a supervisor. They differ at each start by systemd or a shell,
 * or they are the member's own settings.
 */
const IRRELEVANT_VARIABLES =
  /^(INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_.*|MEMORY_PRESSURE_.*|(MANAGER|MAIN)PID.*|_|SHLVL|(OLD)?PWD|GUACAMOLE_(?!LOG_).*)$/;

/** Returns a hash of the environment variables that have an effect on a supervisor and its programs. */
export function environmentId(environment: Environment): string {
  const lines = Object.entries(environment).filter(([name]) => !IRRELEVANT_VARIABLES.test(name));
  return createHash("sha256").update(JSON.stringify(lines.sort())).digest("hex").slice(0, 16);
}

/** Returns null if the watchdog is off, so that the device of an unused watchdog is not compared. */
export function watchdogInUse(
  watchdog: NonNullable<SupervisorStartSettings["watchdog"]>,
): SupervisorStartSettings["watchdog"] {
  return watchdog.mode === "off" ? null : watchdog;
}

/**
 * Returns the names of the settings in which the running supervisor differs from `desired`. A supervisor that
 * no member has started has settings of its own, so it is compared only in the settings that the member's
 * configuration names.
 *
 * @param binDirectory the directory of the programs that the supervisor uses now.
 */
export function differingSettingsOf(
  current: SupervisorStartSettings,
  binDirectory: string,
  desired: DesiredStartSettings,
): string[] {
  const isStartedByMember = current.environment !== null;
  const [currentWatchdog, desiredWatchdog] = [current.watchdog, desired.watchdog];
  const differs = {
    "[postgres] bin-dir":
      (isStartedByMember || desired.namesPrograms) &&
      ![null, current.binDirectory, binDirectory].includes(desired.binDirectory),
    "[watchdog]":
      (isStartedByMember || desiredWatchdog !== null) &&
      (currentWatchdog?.mode !== desiredWatchdog?.mode ||
        currentWatchdog?.device !== desiredWatchdog?.device),
    "the environment":
      isStartedByMember && desired.environment !== null && current.environment !== desired.environment,
  };
  return Object.entries(differs).flatMap(([name, isDifferent]) => (isDifferent ? [name] : []));
}
