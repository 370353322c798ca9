/** `guacamole wal` for a host that has the executable no more. A torn file is refused here, and not replaced. */
import { INCOMING } from "./directory-archive.ts";

/** One line. Its words stand between double quotes, and `$d` is the directory. */
const archiving = (file: string, name: string) =>
  `t="$d/${INCOMING}/${name}-$$"; test -e "$d/${name}" || { cp "${file}" "$t" && sync "$t" && mv -n "$t" "$d/${name}"; rm -f "$t"; }; cmp -s "${file}" "$d/${name}" && sync "$d/${name}" "$d" || exit 1`;

/** @param directory as a word of the shell, with PostgreSQL's placeholders escaped. */
export function shellCommands(directory: string) {
  return {
    archive_command: `d=${directory}; ${archiving("%p", "%f")}`,
    restore_command: `cp ${directory}/%f "%p"`,
  };
}

/** Only a standby fetches with it, and asks again. For a restore a failed `cp` would be the end of the archive. */
export const SHELL_PROGRAM = `#!/bin/sh
# Written by guacamole. PostgreSQL runs this while the executable is missing.
case "$1 $2 $#" in
  "wal archive 4") d=$4; n=\${3##*/}; ${archiving("$3", "$n")} ;;
  "wal fetch 5") test -e standby.signal || exit 200; cp "$3/$4" "$5" || exit 1 ;;
  *) echo "guacamole: not found" >&2; exit 127 ;;
esac
`;
