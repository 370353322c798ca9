/**
 * The methods by which PostgreSQL was started on a host before its adoption: configuration files, Debian's
 * `start.conf`, systemd units, and other HA managers.
 *
 * A primary's data has no `standby.signal`, so each of these methods could start a second primary after a
 * failover. This file describes them, and decides which of them still have to be disabled.
 */
import { quoteShellArgument } from "../replication/slot-advice.ts";

/** The other HA managers that guacamole recognizes. They start, stop or promote a server. */
export const OTHER_HA_MANAGERS = ["patroni", "pg_autoctl", "repmgrd"] as const;
export type OtherHaManager = (typeof OTHER_HA_MANAGERS)[number];

/** The methods by which PostgreSQL could be started on one host without guacamole. */
export interface FormerStartMethods {
  readonly configurations: readonly FormerConfiguration[];
  readonly units: readonly FormerUnit[];
  /** Why systemd's units could not be listed. Null if they were listed, or if the host has no systemd. */
  readonly whyNoUnits: string | null;
  /** Another program that manages the server, as in `ExistingData.manager`. */
  readonly manager: string | null;
  /**
   * The line that, in a configuration file, keeps PostgreSQL from starting once the data belongs to the
   * cluster.
   */
  readonly guardLine: string;
}

/** A `postgresql.conf` that points to this data directory, other than the one inside the directory. */
export interface FormerConfiguration {
  readonly file: string;
  readonly isGuarded: boolean;
  readonly isWritable: boolean;
  /** The `start.conf` beside the file. Null if the file does not belong to a Debian cluster. */
  readonly start: StartConf | null;
}

/**
 * A Debian cluster's `start.conf`. At boot, Debian starts every cluster whose `start.conf` contains `auto` or
 * is missing, even if the cluster's unit is disabled.
 */
export interface StartConf {
  readonly file: string;
  readonly mode: "auto" | "manual" | "disabled";
  readonly isWritable: boolean;
}

/** A systemd service that starts PostgreSQL on this data directory, or starts an HA manager for it. */
export interface FormerUnit {
  readonly name: string;
  /**
   * What the unit starts. `debian` stands for an instance of `postgresql@.service`, which obeys `start.conf`.
   */
  readonly runs: "postgres" | "debian" | OtherHaManager;
  readonly file: string;
  readonly isEnabled: boolean;
  /** The units that start this unit even if it is disabled. */
  readonly startedBy: readonly string[];
  readonly isActive: boolean;
  /** The value of the unit's `Restart=`. */
  readonly restart: string;
  /**
   * True if the unit stays active after its server has exited and has an `ExecStop=`, which could later stop
   * guacamole's server.
   */
  readonly stopsLater: boolean;
}

/**
 * Something on a host that endangers the cluster's data, such as a former start method that still works.
 * `what` describes the danger, and `remedy` says how to remove it.
 */
export interface HostHazard {
  readonly what: string;
  readonly remedy: string;
}

/** Returns the clause of a warning that systemd's units could not be listed. */
export function describeUnknownUnits(why: string): string {
  return `it is not known which of systemd's services start PostgreSQL (${why}): disable them yourself`;
}

/** Joins a hazard and its remedy into the text of a refusal. */
export function describeHazard({ what, remedy }: HostHazard): string {
  return `${what}. ${remedy}`;
}

/**
 * Returns the working start methods that guacamole cannot or may not disable, so that an administrator has
 * to.
 */
export function hazardsNeedingAdministrator(methods: FormerStartMethods): readonly HostHazard[] {
  const asReadOnly = ({ what, remedy }: HostHazard) => ({
    what: `${what}, and guacamole may not write to it`,
    remedy,
  });
  return [
    ...methods.configurations.flatMap(({ file, isGuarded, isWritable, start }) => [
      ...(start?.mode === "auto" && !start.isWritable ? [asReadOnly(startConfHazard(start))] : []),
      ...(isGuarded || isWritable ? [] : [asReadOnly(configFileHazard(file, methods.guardLine))]),
    ]),
    ...serviceHazards(methods),
  ];
}

/**
 * Returns the configurations, services and HA managers from before the adoption that can still start a server
 * on the cluster's data.
 *
 * @param hasGuard whether the file that `guardLine` includes exists. Without that file the line has no
 * effect.
 */
export function remainingStartHazards(methods: FormerStartMethods, hasGuard: boolean): readonly HostHazard[] {
  return [
    ...methods.configurations.flatMap(({ file, isGuarded, start }) => {
      const isDisabled =
        start === null || start.mode === "disabled" || (start.mode === "manual" && isGuarded);
      return [
        ...(isDisabled ? [] : [startConfHazard(start)]),
        ...(isGuarded || !hasGuard ? [] : [configFileHazard(file, methods.guardLine)]),
      ];
    }),
    ...serviceHazards(methods),
  ];
}

function startConfHazard({ file, mode }: StartConf): HostHazard {
  const effect = mode === "auto" ? "Debian start PostgreSQL at each boot" : "pg_ctlcluster start PostgreSQL";
  return {
    what: `${file} lets ${effect}`,
    remedy: formatRootRemedy(`printf '%s\\n' "${startConfComment(mode)}" disabled > ${shellQuotePath(file)}`),
  };
}

/** Returns the comment line for `start.conf` from which `guacamole release` learns the former mode. */
export function startConfComment(mode: StartConf["mode"]): string {
  return `# guacamole starts this PostgreSQL. Before: ${mode}`;
}

function configFileHazard(file: string, guardLine: string): HostHazard {
  return {
    what: `${file} can start PostgreSQL without guacamole`,
    remedy: formatRootRemedy(guardCommand(file, guardLine)),
  };
}

/**
 * Returns the shell command that appends `guardLine` to a configuration file, so that PostgreSQL does not
 * start with that file.
 */
export function guardCommand(file: string, guardLine: string): string {
  return `printf '\\n%s\\n' ${shellQuotePath(guardLine)} >> ${shellQuotePath(file)}`;
}

function serviceHazards({ units, manager }: FormerStartMethods): readonly HostHazard[] {
  const managerHazard = {
    what: `${manager} still manages this data directory`,
    remedy: "Stop and disable it.",
  };
  return [...units.flatMap(unitHazards), ...(manager === null ? [] : [managerHazard])];
}

function unitHazards(unit: FormerUnit): readonly HostHazard[] {
  const { name, runs, isEnabled, isActive, startedBy } = unit;
  const isManager = runs !== "postgres" && runs !== "debian";
  const startsClause = `starts ${isManager ? runs : "PostgreSQL"}`;
  if (isManager && isActive) {
    // `systemctl disable --now` does not stop a script in /etc/init.d, such as Debian's script for repmgrd.
    const command = `systemctl disable ${shellQuotePath(name)} && systemctl stop ${shellQuotePath(name)}`;
    return [
      { what: `${name} runs ${runs}`, remedy: `${ADVICE_BEFORE_STOP[runs]}${formatRootRemedy(command)}` },
    ];
  }
  // A masked unit has no commands to run, and its running processes continue.
  const withMaskRemedy = (what: string) => [{ what, remedy: formatRootRemedy(maskCommand(unit)) }];
  if (isActive && unit.restart !== "no") {
    const what = `${name} would start PostgreSQL again when guacamole stops it (Restart=${unit.restart})`;
    // Debian's unit is not masked, because it is needed again after `guacamole release`.
    return runs === "debian"
      ? [{ what, remedy: formatRootRemedy(disableRestartCommand(name)) }]
      : withMaskRemedy(what);
  }
  if (isActive && unit.stopsLater)
    return withMaskRemedy(`${name} would stay active, and later stop guacamole's PostgreSQL (ExecStop=)`);
  if (runs === "debian") return [];
  if (startedBy.length > 0)
    return withMaskRemedy(`${name} ${startsClause} together with ${startedBy.join(", ")}`);
  if (!isEnabled) return [];
  return [
    {
      what: `${name} ${startsClause} at each boot`,
      remedy: formatRootRemedy(`systemctl disable ${shellQuotePath(name)}`),
    },
  ];
}

/** What an administrator has to do or know before stopping each HA manager. */
const ADVICE_BEFORE_STOP: Readonly<Record<OtherHaManager, string>> = {
  patroni: "First 'patronictl pause --wait', or it stops PostgreSQL. ",
  pg_autoctl: "Its PostgreSQL stops with it: begin with the standbys, and start each again with pg_ctl. ",
  repmgrd: "",
};

/**
 * Returns the command that masks a unit. systemd masks a unit with a link in /etc/systemd/system, so a unit
 * file at that path has to be moved away first.
 */
function maskCommand({ name, file }: FormerUnit): string {
  const mask = `systemctl mask ${shellQuotePath(name)}`;
  if (file !== `/etc/systemd/system/${name}`) return mask;
  return `mv ${shellQuotePath(file)} ${shellQuotePath(`${file}.before-guacamole`)} && ${mask}`;
}

function disableRestartCommand(name: string): string {
  const directory = `/etc/systemd/system/${name}.d`;
  const file = shellQuotePath(`${directory}/zz-guacamole.conf`);
  return `mkdir -p ${shellQuotePath(directory)} && printf '[Service]\\nRestart=no\\n' > ${file} && systemctl daemon-reload`;
}

/** Formats a command as a remedy that root has to run. */
export function formatRootRemedy(command: string): string {
  return `As root: ${command}`;
}

/** Quotes text as `quoteShellArgument` does, but leaves an ordinary path or unit name without quotes. */
export function shellQuotePath(text: string): string {
  return /^[\w@./-]+$/.test(text) ? text : quoteShellArgument(text);
}
