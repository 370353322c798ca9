/**
 * Raises the parameters that must be at least as high on a standby as on its primary, such as
 * `max_connections` (the "standby limits").
 *
 * PostgreSQL refuses to start as a standby if one of these limits is lower than on the primary that wrote its
 * data, and guacamole starts every server as a standby. So if the configuration files have a lower value, the
 * value that the data needs is passed on the command line, and the lower value remains a pending restart.
 *
 * @see https://www.postgresql.org/docs/current/hot-standby.html#HOT-STANDBY-ADMIN
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import {
  STANDBY_LIMITS,
  type StandbyLimit,
  WAL_SENDERS_MIN,
} from "../../cluster/parameters/parameter-rules.ts";
import { runShortProgram } from "../../system/program.ts";
import { withoutGuard } from "../adopt/start-guard.ts";

/**
 * The minimum value of each parameter that must be at least as high on a standby as on its primary, as the
 * control file records it.
 */
export type StandbyLimits = Readonly<Record<StandbyLimit, number>>;

/** PostgreSQL's defaults. */
const DEFAULT_LIMITS: StandbyLimits = {
  max_connections: 100,
  max_locks_per_transaction: 64,
  max_prepared_transactions: 0,
  max_wal_senders: 10,
  max_worker_processes: 8,
};

/**
 * Returns the minimum limits for a start: the ones that the data needs, and at least `WAL_SENDERS_MIN` WAL
 * senders. Without `data`, as for a restart in place, only the WAL senders have a minimum.
 */
export function neededLimits(data?: StandbyLimits): StandbyLimits {
  const zeroLimits = Object.fromEntries(STANDBY_LIMITS.map((name) => [name, 0])) as StandbyLimits;
  const { max_wal_senders: senders, ...others } = data ?? zeroLimits;
  return { ...others, max_wal_senders: Math.max(senders, WAL_SENDERS_MIN) };
}

/**
 * Returns the `postgres` arguments that raise the limits whose values in the configuration files are too low.
 */
export async function renderRaisedLimits(options: {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  /** The server's arguments, as `renderCommandLine` returns them. */
  readonly commandLine: readonly string[];
  readonly settings: ManagedSettings;
  readonly needed: StandbyLimits;
}): Promise<readonly string[]> {
  const { binDirectory, dataDirectory, commandLine, settings, needed } = options;
  const specLines = Object.entries(settings.parameters ?? {}).map(([name, value]) => `${name} = '${value}'`);
  const files = ["postgresql.conf", "postgresql.auto.conf"].map((name) => join(dataDirectory, name));
  const texts = files.filter(existsSync).map((file) => withoutGuard(readFileSync(file, "utf8")));
  const possiblyLowNames = possiblyTooLowLimits([...texts, specLines.join("\n")], needed);
  const raisingArguments = await Promise.all(
    possiblyLowNames.map(async (name) => {
      const showRun = await runShortProgram([join(binDirectory, "postgres"), ...commandLine, "-C", name]);
      // If PostgreSQL cannot read the configuration files, nothing is raised, and the start itself reports
      // the error.
      const isTooLow = showRun.ok && Number(showRun.value.stdout.trim()) < needed[name];
      return isTooLow ? ["-c", `${name}=${needed[name]}`] : [];
    }),
  );
  return raisingArguments.flat();
}

/**
 * Returns the limits that the configuration files set, which needs no session. Returns null if PostgreSQL
 * cannot read the files.
 * @param command the program `postgres` and the server's arguments.
 */
export async function readConfiguredLimits(command: readonly string[]): Promise<StandbyLimits | null> {
  const limits: Partial<Record<StandbyLimit, number>> = {};
  // The programs run one after the other, because the host may be short of processes or memory.
  for (const name of STANDBY_LIMITS) {
    const showRun = await runShortProgram([...command, "-C", name]);
    if (!showRun.ok) return null;
    limits[name] = Number(showRun.value.stdout);
  }
  return neededLimits(limits as StandbyLimits);
}

/**
 * Returns the limits that these configuration texts may set too low. Only `postgres -C` can give a certain
 * answer, and this check avoids running it for the other limits.
 */
export function possiblyTooLowLimits(
  texts: readonly string[],
  needed: StandbyLimits,
): readonly StandbyLimit[] {
  const hasIncludes = texts.some((text) => /^\s*include/im.test(text));
  return STANDBY_LIMITS.filter((name) => {
    if (needed[name] === 0) return false;
    const configuredValues = texts.flatMap((text) => valuesOf(name, text));
    const isEnough =
      configuredValues.length === 0
        ? DEFAULT_LIMITS[name] >= needed[name]
        : configuredValues.every((value) => value >= needed[name]);
    return hasIncludes || !isEnough;
  });
}

/**
 * Returns every value that a configuration text sets for a limit. A value that is not a plain decimal number
 * becomes NaN, which never counts as high enough.
 */
function valuesOf(name: StandbyLimit, text: string): readonly number[] {
  const linePattern = new RegExp(`^[ \\t]*${name}[ \\t]*(?:=[ \\t]*|[ \\t])('?)([^'#\\n]*)`, "gim");
  return [...text.matchAll(linePattern)].map(([, , value = ""]) =>
    /^[1-9][0-9]*$|^0$/.test(value.trim()) ? Number(value) : Number.NaN,
  );
}
