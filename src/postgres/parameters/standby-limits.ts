/**
 * PostgreSQL refuses to start as a standby if its configuration has less of some parameters than the primary that wrote its data. Every
 * server here starts as a standby. So if the files have less, the command line has what the data needs, and the lower value stays
 * pending.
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
import { askProgram } from "../../system/program.ts";
import { withoutGuard } from "../adopt/start-guard.ts";

/** The minimum values, by the control file. */
export type StandbyLimits = Readonly<Record<StandbyLimit, number>>;

/** PostgreSQL's defaults. */
const BUILT_IN: StandbyLimits = {
  max_connections: 100,
  max_locks_per_transaction: 64,
  max_prepared_transactions: 0,
  max_wal_senders: 10,
  max_worker_processes: 8,
};

/**
 * The minimum values for a start: what the data needs, and enough WAL senders. Without `data` (for a restart in place) only the
 * senders.
 */
export function neededLimits(data?: StandbyLimits): StandbyLimits {
  const none = Object.fromEntries(STANDBY_LIMITS.map((name) => [name, 0])) as StandbyLimits;
  const { max_wal_senders: senders, ...others } = data ?? none;
  return { ...others, max_wal_senders: Math.max(senders, WAL_SENDERS_MIN) };
}

/** Arguments of `postgres` that raise values that are too low in the files. */
export async function renderRaisedLimits(options: {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  /** As in `renderCommandLine`. */
  readonly commandLine: readonly string[];
  readonly settings: ManagedSettings;
  readonly needed: StandbyLimits;
}): Promise<readonly string[]> {
  const { binDirectory, dataDirectory, commandLine, settings, needed } = options;
  const wanted = Object.entries(settings.parameters ?? {}).map(([name, value]) => `${name} = '${value}'`);
  const files = ["postgresql.conf", "postgresql.auto.conf"].map((name) => join(dataDirectory, name));
  const texts = files.filter(existsSync).map((file) => withoutGuard(readFileSync(file, "utf8")));
  const doubtful = doubtfulLimits([...texts, wanted.join("\n")], needed);
  const raised = await Promise.all(
    doubtful.map(async (name) => {
      const asked = await askProgram([join(binDirectory, "postgres"), ...commandLine, "-C", name]);
      // If the files cannot be read, the start itself reports it.
      const isLess = asked.ok && Number(asked.value.stdout.trim()) < needed[name];
      return isLess ? ["-c", `${name}=${needed[name]}`] : [];
    }),
  );
  return raised.flat();
}

/** The parameters that these files may set too low. To be certain, PostgreSQL must be asked, which takes a program. */
export function doubtfulLimits(texts: readonly string[], needed: StandbyLimits): readonly StandbyLimit[] {
  const hasMoreFiles = texts.some((text) => /^\s*include/im.test(text));
  return STANDBY_LIMITS.filter((name) => {
    if (needed[name] === 0) return false;
    const said = texts.flatMap((text) => valuesOf(name, text));
    const isEnough =
      said.length === 0 ? BUILT_IN[name] >= needed[name] : said.every((value) => value >= needed[name]);
    return hasMoreFiles || !isEnough;
  });
}

/** All values in a file. NaN for one that is not a plain number, which never is enough. */
function valuesOf(name: StandbyLimit, text: string): readonly number[] {
  const line = new RegExp(`^[ \\t]*${name}[ \\t]*(?:=[ \\t]*|[ \\t])('?)([^'#\\n]*)`, "gim");
  return [...text.matchAll(line)].map(([, , value = ""]) =>
    /^[1-9][0-9]*$|^0$/.test(value.trim()) ? Number(value) : Number.NaN,
  );
}
