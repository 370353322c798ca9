/** The ways in which PostgreSQL was started on a host before guacamole came. Each would start a second primary after a failover. */
import { shellWord } from "../replication/slot-advice.ts";

/** Programs that start, stop or promote a server. */
export const MANAGERS = ["patroni", "pg_autoctl", "repmgrd"] as const;
export type Manager = (typeof MANAGERS)[number];

export interface FormerWays {
  readonly configurations: readonly FormerConfiguration[];
  readonly units: readonly FormerUnit[];
  /** Why systemd's units are not known. Null: they are, or there is no systemd. */
  readonly whyNoUnits: string | null;
  /** As in `ExistingData`. */
  readonly manager: string | null;
  /** In a configuration file, this line keeps PostgreSQL from starting once the data is the cluster's. */
  readonly guardLine: string;
}

/** A `postgresql.conf` for this data directory that is not the directory's own. */
export interface FormerConfiguration {
  readonly file: string;
  readonly isGuarded: boolean;
  readonly isWritable: boolean;
  /** Null: it is not of a Debian cluster. */
  readonly start: StartConf | null;
}

/** Debian starts every cluster at boot whose `start.conf` says `auto`, or that has none, whether its unit is enabled or not. */
export interface StartConf {
  readonly file: string;
  readonly mode: "auto" | "manual" | "disabled";
  readonly isWritable: boolean;
}

/** A service of systemd that starts PostgreSQL on this data directory, or a manager for it. */
export interface FormerUnit {
  readonly name: string;
  /** `debian`: an instance of `postgresql@.service`, which obeys `start.conf`. */
  readonly runs: "postgres" | "debian" | Manager;
  readonly file: string;
  readonly isEnabled: boolean;
  /** Units that start it even if it is disabled. */
  readonly startedBy: readonly string[];
  readonly isActive: boolean;
  /** Its `Restart=`. */
  readonly restart: string;
  /** It stays active when its server has ended, and has an `ExecStop=`. */
  readonly stopsLater: boolean;
}

/** A way that is open, and what closes it without stopping PostgreSQL. */
export interface OpenWay {
  readonly what: string;
  readonly remedy: string;
}

/** A clause. */
export function unknownUnits(why: string): string {
  return `it is not known which of systemd's services start PostgreSQL (${why}): disable them yourself`;
}

/** For a refusal. */
export function sentenceOf({ what, remedy }: OpenWay): string {
  return `${what}. ${remedy}`;
}

/** The open ways that guacamole cannot or may not close. */
export function leftToRoot(ways: FormerWays): readonly OpenWay[] {
  const readOnly = ({ what, remedy }: OpenWay) => ({
    what: `${what}, and guacamole may not write to it`,
    remedy,
  });
  return [
    ...ways.configurations.flatMap(({ file, isGuarded, isWritable, start }) => [
      ...(start?.mode === "auto" && !start.isWritable ? [readOnly(openStart(start))] : []),
      ...(isGuarded || isWritable ? [] : [readOnly(openFile(file, ways.guardLine))]),
    ]),
    ...openServices(ways),
  ];
}

/**
 * Every open way to data that is the cluster's.
 *
 * @param hasGuard the file that `guardLine` names exists: without it the line does nothing.
 */
export function openWays(ways: FormerWays, hasGuard: boolean): readonly OpenWay[] {
  return [
    ...ways.configurations.flatMap(({ file, isGuarded, start }) => {
      const isClosed = start === null || start.mode === "disabled" || (start.mode === "manual" && isGuarded);
      return [
        ...(isClosed ? [] : [openStart(start)]),
        ...(isGuarded || !hasGuard ? [] : [openFile(file, ways.guardLine)]),
      ];
    }),
    ...openServices(ways),
  ];
}

function openStart({ file, mode }: StartConf): OpenWay {
  const how = mode === "auto" ? "Debian start PostgreSQL at each boot" : "pg_ctlcluster start PostgreSQL";
  return {
    what: `${file} lets ${how}`,
    remedy: asRoot(`printf '%s\\n' "${startNote(mode)}" disabled > ${pathWord(file)}`),
  };
}

/** A line for `start.conf`, by which `release` knows its former mode. */
export function startNote(mode: StartConf["mode"]): string {
  return `# guacamole starts this PostgreSQL. Before: ${mode}`;
}

function openFile(file: string, guardLine: string): OpenWay {
  return {
    what: `${file} can start PostgreSQL without guacamole`,
    remedy: asRoot(guardCommand(file, guardLine)),
  };
}

/** Puts the guard at the end of the file. */
export function guardCommand(file: string, guardLine: string): string {
  return `printf '\\n%s\\n' ${pathWord(guardLine)} >> ${pathWord(file)}`;
}

function openServices({ units, manager }: FormerWays): readonly OpenWay[] {
  const running = { what: `${manager} still manages this data directory`, remedy: "Stop and disable it." };
  return [...units.flatMap(openUnit), ...(manager === null ? [] : [running])];
}

function openUnit(unit: FormerUnit): readonly OpenWay[] {
  const { name, runs, isEnabled, isActive, startedBy } = unit;
  const isManager = runs !== "postgres" && runs !== "debian";
  const starts = `starts ${isManager ? runs : "PostgreSQL"}`;
  if (isManager && isActive) {
    // `--now` does not stop a script in /etc/init.d, such as Debian's for repmgrd.
    const command = `systemctl disable ${pathWord(name)} && systemctl stop ${pathWord(name)}`;
    return [{ what: `${name} runs ${runs}`, remedy: `${BEFORE_STOP[runs]}${asRoot(command)}` }];
  }
  // A masked unit has no commands any more, and what runs in it runs on.
  const masked = (what: string) => [{ what, remedy: asRoot(maskCommand(unit)) }];
  if (isActive && unit.restart !== "no") {
    const what = `${name} would start PostgreSQL again when guacamole stops it (Restart=${unit.restart})`;
    // Debian's unit is needed again after a release.
    return runs === "debian" ? [{ what, remedy: asRoot(noRestartCommand(name)) }] : masked(what);
  }
  if (isActive && unit.stopsLater)
    return masked(`${name} would stay active, and later stop guacamole's PostgreSQL (ExecStop=)`);
  if (runs === "debian") return [];
  if (startedBy.length > 0) return masked(`${name} ${starts} together with ${startedBy.join(", ")}`);
  if (!isEnabled) return [];
  return [{ what: `${name} ${starts} at each boot`, remedy: asRoot(`systemctl disable ${pathWord(name)}`) }];
}

const BEFORE_STOP: Readonly<Record<Manager, string>> = {
  patroni: "First 'patronictl pause --wait', or it stops PostgreSQL. ",
  pg_autoctl: "Its PostgreSQL stops with it: begin with the standbys, and start each again with pg_ctl. ",
  repmgrd: "",
};

/** systemd masks by a link in the place where an administrator's own unit lies. */
function maskCommand({ name, file }: FormerUnit): string {
  const mask = `systemctl mask ${pathWord(name)}`;
  if (file !== `/etc/systemd/system/${name}`) return mask;
  return `mv ${pathWord(file)} ${pathWord(`${file}.before-guacamole`)} && ${mask}`;
}

function noRestartCommand(name: string): string {
  const directory = `/etc/systemd/system/${name}.d`;
  const file = pathWord(`${directory}/zz-guacamole.conf`);
  return `mkdir -p ${pathWord(directory)} && printf '[Service]\\nRestart=no\\n' > ${file} && systemctl daemon-reload`;
}

/** A remedy. */
export function asRoot(command: string): string {
  return `As root: ${command}`;
}

/** As `shellWord`, but a usual path or unit stays without quotes. */
export function pathWord(text: string): string {
  return /^[\w@./-]+$/.test(text) ? text : shellWord(text);
}
