/**
 * Finds the systemd services that start PostgreSQL on a data directory, or that start a manager such as
 * Patroni for it. Querying systemd needs no privileges.
 */

import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { FormerUnit } from "../../cluster/adopt/former-starts.ts";
import { runProgram } from "../../system/program.ts";
import { debianClusterOf } from "./configurations.ts";
import { isSameFile, readTextIfAccessible } from "./foreign-files.ts";
import {
  managerCommandOf,
  mayManageDataDirectory,
  optionIn,
  type ProcessContext,
  resolveProcessPath,
} from "./manager-command.ts";

const SYSTEMCTL_DEADLINE_MS = 10_000;
const STARTER_PROPERTIES = ["WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy"];
const PROPERTIES = [
  ...[
    "Id",
    "LoadState",
    "ActiveState",
    "UnitFileState",
    "FragmentPath",
    "MainPID",
    "Restart",
    "RemainAfterExit",
  ],
  ...["ExecStart", "ExecStop", "Environment", "EnvironmentFiles", "WorkingDirectory", ...STARTER_PROPERTIES],
];

/** The facts by which a unit is recognised as belonging to a data directory. */
export interface UnitCriteria {
  readonly dataDirectory: string;
  /** The data directory's configuration files that lie outside it. */
  readonly configFiles: readonly string[];
  /** The units that were recorded earlier as running the data directory's server. */
  readonly known: readonly string[];
  /**
   * The unit of the server that runs in the data directory, with the PIDs of the postmaster and its parent.
   * Null if no server runs in a unit, or if the data is already the cluster's.
   */
  readonly server: { readonly unit: string; readonly pids: readonly number[] } | null;
}

/**
 * Returns the output of `systemctl show` for all loaded services, which is empty without systemd. systemd
 * loads every service that runs, or that anything would start.
 */
export async function showServices(): Promise<Result<string, string>> {
  if (!existsSync("/run/systemd/system")) return ok("");
  const result = await runProgram({
    command: ["systemctl", "show", "--all", `--property=${PROPERTIES.join(",")}`, "*.service"],
    environment: process.env,
    keepsAllOutput: true,
    deadlineMs: SYSTEMCTL_DEADLINE_MS,
  });
  return result.ok ? ok(result.value.stdout) : err(result.error.message);
}

/**
 * Finds the units that start PostgreSQL or a manager for the data directory.
 * @param serviceProperties the output of `showServices`.
 */
export function formerUnitsIn(serviceProperties: string, criteria: UnitCriteria): readonly FormerUnit[] {
  return serviceProperties.split("\n\n").flatMap((block) => {
    const valuesOf = (name: string) =>
      block
        .split("\n")
        .flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) || [] : []));
    const firstValueOf = (name: string) => valuesOf(name)[0] ?? "";
    const name = firstValueOf("Id");
    if (name === "" || ["masked", "not-found"].includes(firstValueOf("LoadState"))) return [];
    const isActive = !["inactive", "failed"].includes(firstValueOf("ActiveState"));
    const mainPid = Number(firstValueOf("MainPID"));
    // The main PID is compared because a server that was started by hand is in the control group of sshd or
    // cron, which is not the server's unit.
    const runsServer =
      isActive && criteria.server?.unit === name && (mainPid === 0 || criteria.server.pids.includes(mainPid));
    const runs =
      programOfUnit(name, valuesOf, criteria) ??
      (runsServer || criteria.known.includes(name) ? "postgres" : null);
    if (runs === null) return [];
    const starters = STARTER_PROPERTIES.flatMap((property) => firstValueOf(property).split(" ")).filter(
      (each) => each !== "",
    );
    // systemd generates a unit for each script in /etc/init.d, and `systemctl disable` works for such units,
    // too.
    const isEnabled =
      /^enabled/.test(firstValueOf("UnitFileState")) ||
      (firstValueOf("UnitFileState") === "generated" && starters.length > 0);
    return [
      {
        name,
        runs,
        file: firstValueOf("FragmentPath"),
        isEnabled,
        startedBy: starters.filter((starter) => !(isEnabled && starter.endsWith(".target"))),
        isActive,
        restart: firstValueOf("Restart"),
        stopsLater: firstValueOf("RemainAfterExit") === "yes" && valuesOf("ExecStop").length > 0,
      },
    ];
  });
}

type PropertyReader = (name: string) => readonly string[];

function programOfUnit(
  name: string,
  valuesOf: PropertyReader,
  criteria: UnitCriteria,
): FormerUnit["runs"] | null {
  const environment = new Map(wordsOf(valuesOf("Environment").join(" ")).flatMap(assignmentIn));
  let isEnvironmentComplete = true;
  for (const file of valuesOf("EnvironmentFiles").map((each) =>
    each.replace(/ \(ignore_errors=\w+\)$/, ""),
  )) {
    const text = readTextIfAccessible(file);
    if (text === null && existsSync(file)) isEnvironmentComplete = false;
    for (const line of text?.split("\n") ?? []) applyAssignments(environment, wordsOf(line));
  }
  const directory = valuesOf("WorkingDirectory")[0]?.replace(/^[!-]/, "") ?? "/";
  const context: ProcessContext = {
    environment: isEnvironmentComplete ? environment : null,
    directory: directory.startsWith("/") ? directory : null,
    root: "/",
    isRunning: false,
  };
  for (const command of commandsOf(valuesOf("ExecStart"), environment)) {
    const managerCommand = managerCommandOf(command);
    if (managerCommand !== null && mayManageDataDirectory(managerCommand, context, criteria.dataDirectory))
      return managerCommand.manager;
    if (startsServer(command, context, criteria))
      return name.startsWith("postgresql@") && isPgCtlCluster(command) ? "debian" : "postgres";
  }
  return null;
}

/**
 * Yields the commands that a unit may run, including those in a shell script that it starts. Variables that a
 * script sets are added to `environment` before the commands that follow them are yielded.
 */
function* commandsOf(
  execStarts: readonly string[],
  environment: Map<string, string>,
): Generator<readonly string[]> {
  const commandsIn = function* (text: string) {
    for (const line of text.replaceAll("\\\n", " ").split("\n")) {
      const words = wordsOf(line).flatMap((each) => expandVariables(each, environment));
      yield* unwrapCommands(applyAssignments(environment, words), environment);
    }
  };
  for (const start of execStarts) {
    const line = /argv\[\]=(.*) ; ignore_errors=/.exec(start)?.[1] ?? "";
    if (line.startsWith("/etc/init.d/repmgrd ")) {
      yield debianRepmgrdCommand();
      continue;
    }
    for (const command of commandsIn(line)) {
      yield command;
      const script = command[0]?.startsWith("/") === true ? readTextIfAccessible(command[0]) : null;
      if (script !== null && /^#!.*sh\b/.test(script)) yield* commandsIn(script);
    }
  }
}

/**
 * Returns the command that Debian's init script for repmgrd runs. The script is enabled with the package, but
 * runs nothing unless `/etc/default/repmgrd` sets `REPMGRD_ENABLED`.
 */
function debianRepmgrdCommand(): readonly string[] {
  const defaults = new Map<string, string>();
  for (const line of readTextIfAccessible("/etc/default/repmgrd")?.split("\n") ?? [])
    applyAssignments(defaults, wordsOf(line));
  return /^y/i.test(defaults.get("REPMGRD_ENABLED") ?? "")
    ? ["repmgrd", "-f", defaults.get("REPMGRD_CONF") ?? ""]
    : [];
}

const WRAPPER_PROGRAM =
  /^(env|exec|(ba|da)?sh|su|sudo|runuser|setpriv|nice|ionice|nohup|numactl|taskset|source|cd|\.)$/;

/**
 * Returns the commands that a command line may stand for. If its program is a wrapper such as `su` or `env`,
 * the wrapped command may start at any later word, or inside a quoted word.
 */
function unwrapCommands(
  words: readonly string[],
  environment: Map<string, string>,
): readonly (readonly string[])[] {
  if (!WRAPPER_PROGRAM.test(basename(words[0] ?? ""))) return [words];
  const inner = words.slice(1).flatMap((each) => (each.includes(" ") ? wordsOf(each) : [each]));
  for (const assignment of inner.flatMap(assignmentIn)) environment.set(...assignment);
  return inner.map((_, index) => inner.slice(index));
}

function isPgCtlCluster([program = ""]: readonly string[]): boolean {
  return basename(program) === "pg_ctlcluster";
}

function startsServer(command: readonly string[], context: ProcessContext, criteria: UnitCriteria): boolean {
  const [program = "", ...args] = command;
  const { dataDirectory, configFiles } = criteria;
  const hasArguments = (text: string) => ` ${args.join(" ")} `.includes(` ${text} `);
  const isStart = hasArguments("start") || hasArguments("restart");
  if (isPgCtlCluster(command)) {
    const clusters = configFiles.map(debianClusterOf);
    return (
      isStart &&
      clusters.some(({ version, name }) =>
        [..." -/"].some((separator) => hasArguments(version + separator + name)),
      )
    );
  }
  // A user or a database may be named `postgres`, too, so that word is the server only with a `bin/` path or
  // before `-D`.
  const isServer =
    /bin\/(postgres|postmaster)$/.test(program) ||
    (/^(postgres|postmaster)$/.test(program) && /^-D/.test(args[0] ?? ""));
  if (!(isServer || (basename(program) === "pg_ctl" && isStart))) return false;
  // systemd shows arguments without their quotes, so a path with spaces is only found in the joined
  // arguments.
  if (hasArguments(dataDirectory)) return true;
  const file = /config[-_]file=(\S+)/.exec(args.join(" "))?.[1];
  const dataDirectoryArgument = optionIn(args, "-D", "--pgdata") ?? context.environment?.get("PGDATA");
  const [config, directory] = [file, dataDirectoryArgument].map((path) =>
    path === undefined ? null : resolveProcessPath(path, context),
  );
  return (
    (directory != null &&
      [dataDirectory, ...configFiles.map(dirname)].some((knownPath) => isSameFile(directory, knownPath))) ||
    (config != null &&
      [join(dataDirectory, "postgresql.conf"), ...configFiles].some((knownPath) =>
        isSameFile(config, knownPath),
      ))
  );
}

/** Splits a line into words as a shell does, as far as paths and assignments require. */
function wordsOf(line: string): readonly string[] {
  const words = line.match(/(?:"[^"]*"|'[^']*'|[^\s"';])+/g) ?? [];
  const comment = words.findIndex((each) => each.startsWith("#"));
  return words
    .slice(0, comment < 0 ? undefined : comment)
    .map((each) => each.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));
}

/** Expands the variables in a word. A word that is only `$NAME` may expand to several words. */
function expandVariables(text: string, environment: ReadonlyMap<string, string>): readonly string[] {
  const expanded = text.replace(
    /\$\{(\w+)\}|\$(\w+)/g,
    (reference, braced, bare) => environment.get(braced ?? bare) ?? reference,
  );
  return /^\$\w+$/.test(text) && !existsSync(expanded) ? wordsOf(expanded) : [expanded];
}

function assignmentIn(text: string): readonly (readonly [string, string])[] {
  const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(text) ?? [];
  return name === undefined ? [] : [[name, value]];
}

/**
 * Stores the variable assignments at the start of a command line in `environment`.
 * @returns the command that follows them.
 */
function applyAssignments(environment: Map<string, string>, words: readonly string[]): readonly string[] {
  const [first = "", ...rest] = words;
  const [assignment] = assignmentIn(first);
  if (assignment !== undefined) environment.set(...assignment);
  return assignment !== undefined || first === "export" ? applyAssignments(environment, rest) : words;
}
