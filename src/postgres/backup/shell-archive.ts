/**
 * A shell replacement for `guacamole wal`, for a host on which the guacamole executable is missing. Unlike
 * `guacamole wal`, it refuses to archive over a torn file instead of replacing it.
 */
import { INCOMING_DIRECTORY } from "./directory-archive.ts";

/**
 * Returns one line of shell code that archives a file. Both arguments are inserted between double quotes, and
 * `$d` must hold the archive directory.
 */
const archiveScript = (file: string, name: string) =>
  `t="$d/${INCOMING_DIRECTORY}/${name}-$$"; test -e "$d/${name}" || { cp "${file}" "$t" && sync "$t" && mv -n "$t" "$d/${name}"; rm -f "$t"; }; cmp -s "${file}" "$d/${name}" && sync "$d/${name}" "$d" || exit 1`;

/**
 * Returns an `archive_command` and a `restore_command` that need only the shell.
 * @param directory the archive directory, quoted for the shell and with PostgreSQL's placeholders escaped.
 */
export function shellArchiveCommands(directory: string) {
  return {
    archive_command: `d=${directory}; ${archiveScript("%p", "%f")}`,
    restore_command: `cp ${directory}/%f "%p"`,
  };
}

/**
 * The script that PostgreSQL runs in place of a missing guacamole executable. It fetches files only for a
 * standby, which asks again after a failure. A restore would mistake a failed `cp` for the end of the
 * archive.
 */
export const FALLBACK_WAL_SCRIPT = `#!/bin/sh
# Written by guacamole. PostgreSQL runs this while the executable is missing.
case "$1 $2 $#" in
  "wal archive 4") d=$4; n=\${3##*/}; ${archiveScript("$3", "$n")} ;;
  "wal fetch 5") test -e standby.signal || exit 200; cp "$3/$4" "$5" || exit 1 ;;
  *) echo "guacamole: not found" >&2; exit 127 ;;
esac
`;
