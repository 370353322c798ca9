/** The settings that a supervisor reads only at its start. A member that wants others replaces it (`successor.ts`). */
import { createHash } from "node:crypto";
import type { Environment } from "../../system/program.ts";
import type { WatchdogMode } from "../failover/watchdog.ts";

export interface StartedWith {
  /** As it was named: after a major upgrade other programs are in use. Null: it was not. */
  readonly binDirectory: string | null;
  /** Null: off. */
  readonly watchdog: { readonly mode: WatchdogMode; readonly device: string } | null;
  /** As `environmentId` gives it. Null: a container, a service manager or a person has started it. */
  readonly environment: string | null;
}

export interface Wanted extends StartedWith {
  /** Otherwise the member has found the programs by itself. */
  readonly namesPrograms: boolean;
}

/** The supervisor repeats its member's `environmentId`, so the two agree whatever is added to the environment on the way. */
export const ENVIRONMENT_ID_VARIABLE = "GUACAMOLE_ENVIRONMENT_ID";

/** These differ at each start by systemd or a shell, or are the member's own settings. */
const WITHOUT_EFFECT =
  /^(INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_.*|MEMORY_PRESSURE_.*|(MANAGER|MAIN)PID.*|_|SHLVL|(OLD)?PWD|GUACAMOLE_(?!LOG_).*)$/;

/** A hash of the variables that have an effect on a supervisor and its programs. */
export function environmentId(environment: Environment): string {
  const lines = Object.entries(environment).filter(([name]) => !WITHOUT_EFFECT.test(name));
  return createHash("sha256").update(JSON.stringify(lines.sort())).digest("hex").slice(0, 16);
}

/** Without a watchdog its device is no setting. */
export function watchdogInUse(watchdog: NonNullable<StartedWith["watchdog"]>): StartedWith["watchdog"] {
  return watchdog.mode === "off" ? null : watchdog;
}

/**
 * The names of the settings that the supervisor lacks. One that no member has started has its own, so there only what `wanted` names counts.
 *
 * @param binDirectory the programs that it uses now.
 */
export function settingsLacking(has: StartedWith, binDirectory: string, wanted: Wanted): string[] {
  const isOfMember = has.environment !== null;
  const [its, ours] = [has.watchdog, wanted.watchdog];
  const differs = {
    "[postgres] bin-dir":
      (isOfMember || wanted.namesPrograms) &&
      ![null, has.binDirectory, binDirectory].includes(wanted.binDirectory),
    "[watchdog]": (isOfMember || ours !== null) && (its?.mode !== ours?.mode || its?.device !== ours?.device),
    "the environment": isOfMember && wanted.environment !== null && has.environment !== wanted.environment,
  };
  return Object.entries(differs).flatMap(([name, isOther]) => (isOther ? [name] : []));
}
