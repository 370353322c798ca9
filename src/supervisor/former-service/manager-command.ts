/** Whether a command line is that of Patroni, pg_auto_failover or repmgrd, and for which data directory. */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { MANAGERS, type Manager } from "../../cluster/adopt/former-starts.ts";
import { patronisDataDir } from "../adopt/patroni-files.ts";
import { isSamePlace, readSettings } from "./others-files.ts";

/** What a process has, or a service would give it. */
export interface ProcessContext {
  /** Null: it is not known. */
  readonly environment: ReadonlyMap<string, string> | null;
  /** The working directory. Null: it is not known. */
  readonly directory: string | null;
  /** Where its `/` is. In a container the same path is another directory. */
  readonly root: string;
  readonly isRunning: boolean;
}

export interface ManagerCommand {
  readonly manager: Manager;
  readonly args: readonly string[];
}

/** Null: it is another program's. */
export function managerCommandOf([program = "", ...rest]: readonly string[]): ManagerCommand | null {
  const [script = "", ...args] = /^(python|pypy|platform-python)[\d.]*$/.test(basename(program))
    ? afterPythonOptions(rest)
    : [program, ...rest];
  const path = script.replace(/[./]__main__(\.py)?$|\.py$/, "");
  const manager = MANAGERS.find((name) => name === basename(path));
  return manager === undefined ? null : { manager, args };
}

/** The script or the module, and its arguments. @see https://docs.python.org/3/using/cmdline.html */
function afterPythonOptions([first, ...rest]: readonly string[]): readonly string[] {
  if (first === undefined || !first.startsWith("-")) return first === undefined ? [] : [first, ...rest];
  if (first === "--check-hash-based-pycs") return afterPythonOptions(rest.slice(1));
  const [, letter, attached] = /^-[^-cmWX]*([cmWX])(.*)$/s.exec(first) ?? [];
  if (letter === undefined) return afterPythonOptions(rest);
  const [value = "", ...after] = attached === "" || attached === undefined ? rest : [attached, ...rest];
  if (letter === "m") return [value, ...after];
  if (letter === "c") return /\b(from|import) patroni\b/.test(value) ? ["patroni", ...after] : [];
  return afterPythonOptions(after);
}

/** Several may run on a host. One whose data directory cannot be found out counts. */
export function mayManage(command: ManagerCommand, context: ProcessContext, dataDirectory: string): boolean {
  const named = DATA_DIRECTORY[command.manager](command.args, context);
  if (named === false) return false;
  const place = named === null ? null : placeOf(named, context);
  return place === null || isSamePlace(place, dataDirectory);
}

/** Null: it is not known. False: it has no configuration, and does not start. */
type Named = string | null | false;

const DATA_DIRECTORY: Readonly<Record<Manager, (args: readonly string[], context: ProcessContext) => Named>> =
  {
    patroni: patronisDirectory,
    pg_autoctl: (args, { environment }) =>
      optionIn(args, "-D", "--pgdata") ?? environment?.get("PGDATA") ?? null,
    repmgrd: (args, context) => {
      const file = optionIn(args, "-f", "--config-file");
      const place = file === null ? null : placeOf(file, context);
      return (place === null ? null : readSettings(place))?.settings.get("data_directory") ?? null;
    },
  };

/** As Patroni's `config.py` has it: a file or a directory of files, else the YAML in a variable, and one variable over both. */
function patronisDirectory(args: readonly string[], context: ProcessContext): Named {
  const { environment, isRunning } = context;
  const overriding = environment?.get("PATRONI_POSTGRESQL_DATA_DIR");
  if (overriding !== undefined) return overriding;
  const path = args.find((arg) => arg !== "" && !arg.startsWith("-"));
  const place = path === undefined ? undefined : placeOf(path, context);
  if (place === null) return null;
  if (place !== undefined && existsSync(place)) return patronisDataDir({ path: place });
  const inline = environment?.get("PATRONI_CONFIGURATION");
  if (inline !== undefined) return patronisDataDir({ text: inline });
  // Debian enables patroni.service also where only patroni@.service has a file.
  const isMissing = place !== undefined && existsSync(`${dirname(place)}/.`);
  return isMissing && !isRunning && environment !== null ? false : null;
}

/** The value of an option, in any of the forms of `getopt_long`. */
export function optionIn(args: readonly string[], short: string, long: string): string | null {
  for (const [at, arg] of args.entries()) {
    if (arg === short || arg === long) return args[at + 1] ?? null;
    if (arg.startsWith(`${long}=`)) return arg.slice(long.length + 1);
    if (arg.startsWith(short)) return arg.slice(short.length);
  }
  return null;
}

/** A path of that program's, as this process reaches it. Null: it is relative to a directory that is not known. */
export function placeOf(path: string, { directory, root }: ProcessContext): string | null {
  if (directory === null && !path.startsWith("/")) return null;
  return join(root, resolve(directory ?? "/", path));
}
