/**
 * Recognises the command lines of the HA managers Patroni, pg_auto_failover and repmgrd, and finds the data
 * directory that each one manages.
 */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { OTHER_HA_MANAGERS, type OtherHaManager } from "../../cluster/adopt/former-starts.ts";
import { patroniDataDirOf } from "../adopt/patroni-files.ts";
import { isSameFile, readSettings } from "./foreign-files.ts";

/** The environment and directories of a running process, or those that a service would give its process. */
export interface ProcessContext {
  /** Null if the environment is not known. */
  readonly environment: ReadonlyMap<string, string> | null;
  /** The working directory. Null if it is not known. */
  readonly directory: string | null;
  /**
   * The path at which this process reaches the other process's `/`. In a container the same path denotes
   * another directory.
   */
  readonly root: string;
  readonly isRunning: boolean;
}

export interface ManagerCommand {
  readonly manager: OtherHaManager;
  readonly args: readonly string[];
}

/** Parses a command line as that of a manager. Returns null if it belongs to another program. */
export function managerCommandOf([program = "", ...rest]: readonly string[]): ManagerCommand | null {
  const [script = "", ...args] = /^(python|pypy|platform-python)[\d.]*$/.test(basename(program))
    ? afterPythonOptions(rest)
    : [program, ...rest];
  const path = script.replace(/[./]__main__(\.py)?$|\.py$/, "");
  const manager = OTHER_HA_MANAGERS.find((name) => name === basename(path));
  return manager === undefined ? null : { manager, args };
}

/**
 * Skips Python's options, and returns the script or module with its arguments. @see
 * https://docs.python.org/3/using/cmdline.html
 */
function afterPythonOptions([first, ...rest]: readonly string[]): readonly string[] {
  if (first === undefined || !first.startsWith("-")) return first === undefined ? [] : [first, ...rest];
  if (first === "--check-hash-based-pycs") return afterPythonOptions(rest.slice(1));
  const [, letter, attachedValue] = /^-[^-cmWX]*([cmWX])(.*)$/s.exec(first) ?? [];
  if (letter === undefined) return afterPythonOptions(rest);
  const [value = "", ...after] =
    attachedValue === "" || attachedValue === undefined ? rest : [attachedValue, ...rest];
  if (letter === "m") return [value, ...after];
  if (letter === "c") return /\b(from|import) patroni\b/.test(value) ? ["patroni", ...after] : [];
  return afterPythonOptions(after);
}

/**
 * Checks whether the manager may be managing this data directory, since several managers may run on one host.
 * Returns true if the manager's data directory cannot be determined.
 */
export function mayManageDataDirectory(
  command: ManagerCommand,
  context: ProcessContext,
  dataDirectory: string,
): boolean {
  const configuredDirectory = DATA_DIRECTORY_FINDERS[command.manager](command.args, context);
  if (configuredDirectory === false) return false;
  const resolvedPath = configuredDirectory === null ? null : resolveProcessPath(configuredDirectory, context);
  return resolvedPath === null || isSameFile(resolvedPath, dataDirectory);
}

/**
 * The data directory that a manager is configured with. Null if it is not known. False if the manager has no
 * configuration, and so would not start.
 */
type ConfiguredDirectory = string | null | false;

const DATA_DIRECTORY_FINDERS: Readonly<
  Record<OtherHaManager, (args: readonly string[], context: ProcessContext) => ConfiguredDirectory>
> = {
  patroni: findPatroniDataDirectory,
  pg_autoctl: (args, { environment }) =>
    optionIn(args, "-D", "--pgdata") ?? environment?.get("PGDATA") ?? null,
  repmgrd: (args, context) => {
    const file = optionIn(args, "-f", "--config-file");
    const resolvedPath = file === null ? null : resolveProcessPath(file, context);
    return (
      (resolvedPath === null ? null : readSettings(resolvedPath))?.settings.get("data_directory") ?? null
    );
  },
};

/**
 * Finds Patroni's data directory by the rules of its `config.py`. The configuration is a file or a directory
 * of files, or else the YAML in `PATRONI_CONFIGURATION`. `PATRONI_POSTGRESQL_DATA_DIR` overrides both.
 */
function findPatroniDataDirectory(args: readonly string[], context: ProcessContext): ConfiguredDirectory {
  const { environment, isRunning } = context;
  const directoryOverride = environment?.get("PATRONI_POSTGRESQL_DATA_DIR");
  if (directoryOverride !== undefined) return directoryOverride;
  const path = args.find((arg) => arg !== "" && !arg.startsWith("-"));
  const resolvedPath = path === undefined ? undefined : resolveProcessPath(path, context);
  if (resolvedPath === null) return null;
  if (resolvedPath !== undefined && existsSync(resolvedPath)) return patroniDataDirOf({ path: resolvedPath });
  const inlineYaml = environment?.get("PATRONI_CONFIGURATION");
  if (inlineYaml !== undefined) return patroniDataDirOf({ text: inlineYaml });
  // Debian enables `patroni.service` even if only `patroni@.service` has a configuration file. A service
  // whose file is missing does not start.
  const isConfigMissing = resolvedPath !== undefined && existsSync(`${dirname(resolvedPath)}/.`);
  return isConfigMissing && !isRunning && environment !== null ? false : null;
}

/** Returns the value of an option in any of the forms of `getopt_long`, or null if the option is absent. */
export function optionIn(args: readonly string[], short: string, long: string): string | null {
  for (const [index, arg] of args.entries()) {
    if (arg === short || arg === long) return args[index + 1] ?? null;
    if (arg.startsWith(`${long}=`)) return arg.slice(long.length + 1);
    if (arg.startsWith(short)) return arg.slice(short.length);
  }
  return null;
}

/**
 * Translates a path of another process into the path at which this process reaches it. Returns null if the
 * path is relative and the working directory is not known.
 */
export function resolveProcessPath(path: string, { directory, root }: ProcessContext): string | null {
  if (directory === null && !path.startsWith("/")) return null;
  return join(root, resolve(directory ?? "/", path));
}
