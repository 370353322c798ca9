import { readProcess } from "../../system/own-processes.ts";
import { serverEnvironment } from "../../system/program.ts";
import { readPidFile } from "../postmaster.ts";

/** Of shells, service managers and PostgreSQL's own start: no command of the server is told anything by them. */
const INCIDENTAL =
  /^(?:_|PWD|OLDPWD|SHLVL|SHELL|TERM|COLORTERM|LS_COLORS|MAIL|USER|LOGNAME|HOSTNAME|LANG|LANGUAGE|LC_\w+|SUDO_\w+|SSH_\w+|XDG_\w+|DBUS_\w+|SYSTEMD_\w+|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|MEMORY_PRESSURE_\w+|PATRONI\w*|GUACAMOLE_\w+|PG(?:DATA|PORT|SYSCONFDIR|LOCALEDIR)|PG_(?:GRANDPARENT_PID|OOM_ADJUST_\w+))$/;

/**
 * The names of the variables that the running server has, and that ours would lack or have with another value: `archive_command` and
 * libraries find their keys there. No value leaves the host.
 */
export function lostEnvironment(dataDirectory: string): readonly string[] {
  const pid = readPidFile(dataDirectory)?.pid;
  const theirs = pid === undefined ? null : environmentOf(pid);
  return differingNames(theirs ?? "", serverEnvironment(process.env, dataDirectory));
}

/**
 * PostgreSQL writes the titles of its processes over this memory, but not that of the postmaster.
 *
 * @returns null where it is not ours to see.
 */
function environmentOf(pid: number): string | null {
  return readProcess(pid, "environ");
}

/** @param environ as in /proc. */
export function differingNames(environ: string, ours: Readonly<Record<string, string>>): readonly string[] {
  const isLost = (name: string, value: string) =>
    name === "PATH"
      ? value.split(":").some((place) => !(ours["PATH"] ?? "").split(":").includes(place))
      : ours[name] !== value;
  return environ
    .split("\0")
    .flatMap((entry) => {
      const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(entry) ?? [];
      return name === undefined || INCIDENTAL.test(name) || !isLost(name, value) ? [] : [name];
    })
    .sort();
}
