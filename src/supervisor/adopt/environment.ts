/** Compares the environment of a running PostgreSQL with the one that guacamole would give it. */
import { readProcess } from "../../system/own-processes.ts";
import { serverEnvironment } from "../../system/program.ts";
import { readPidFile } from "../postmaster.ts";

/**
 * The variables that shells, service managers and PostgreSQL's own startup set. They configure none of the
 * server's commands, so they are ignored. So is pgBackRest's spool, because guacamole provides one.
 */
const IGNORED_VARIABLES =
  /^(?:_|PWD|OLDPWD|SHLVL|SHELL|TERM|COLORTERM|LS_COLORS|MAIL|USER|LOGNAME|HOSTNAME|LANG|LANGUAGE|LC_\w+|SUDO_\w+|SSH_\w+|XDG_\w+|DBUS_\w+|SYSTEMD_\w+|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|MEMORY_PRESSURE_\w+|PATRONI\w*|GUACAMOLE_\w+|PG(?:DATA|PORT|SYSCONFDIR|LOCALEDIR)|PGBACKREST_SPOOL_PATH|PG_(?:GRANDPARENT_PID|OOM_ADJUST_\w+))$/;

/**
 * Returns the names of the running server's environment variables that would be missing or different under
 * guacamole. `archive_command` and libraries often find their keys in them. No value leaves the host.
 */
export function lostEnvironment(dataDirectory: string): readonly string[] {
  const pid = readPidFile(dataDirectory)?.pid;
  const runningEnviron = pid === undefined ? null : environmentOf(pid);
  return differingVariableNames(runningEnviron ?? "", serverEnvironment(process.env, dataDirectory));
}

/**
 * Reads the postmaster's environment. PostgreSQL's other processes overwrite that memory with their titles,
 * but the postmaster does not.
 *
 * @returns null if the process has exited, or this user may not inspect it.
 */
function environmentOf(pid: number): string | null {
  return readProcess(pid, "environ");
}

/**
 * Returns the names of the variables in `environ` that `plannedEnvironment` lacks or has with another value.
 * `PATH` differs only if one of its directories is missing.
 * @param environ the contents of /proc/PID/environ.
 */
export function differingVariableNames(
  environ: string,
  plannedEnvironment: Readonly<Record<string, string>>,
): readonly string[] {
  const isLost = (name: string, value: string) =>
    name === "PATH"
      ? value
          .split(":")
          .some((directory) => !(plannedEnvironment["PATH"] ?? "").split(":").includes(directory))
      : plannedEnvironment[name] !== value;
  return environ
    .split("\0")
    .flatMap((entry) => {
      const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(entry) ?? [];
      return name === undefined || IGNORED_VARIABLES.test(name) || !isLost(name, value) ? [] : [name];
    })
    .sort();
}
