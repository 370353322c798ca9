import { readFileSync } from "node:fs";
import { join } from "node:path";
import { writeDataFile } from "../data-files.ts";

/**
 * The note names its condition, because the files are in every backup, and a server that is restored without
 * guacamole does read them.
 */
const UNREAD_NOTE = `# While guacamole runs this server, PostgreSQL does NOT read this file, and edits have no effect.
# Use 'guacamole hba' instead. A server that is started without guacamole reads it.

`;

/**
 * Puts a note at the top of the `pg_hba.conf` and `pg_ident.conf` that initdb has just written. The files in
 * force are in guacamole's state directory.
 */
export function markAccessFilesAsUnread(dataDirectory: string): void {
  for (const name of ["pg_hba.conf", "pg_ident.conf"]) {
    const file = join(dataDirectory, name);
    writeDataFile(file, `${UNREAD_NOTE}${readFileSync(file, "utf8")}`, file);
  }
}
