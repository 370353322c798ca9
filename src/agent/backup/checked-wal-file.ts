import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import type { ArchiveCheckProgress } from "../../cluster/backup/checked-wal.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import { readJson } from "../../supervisor/json-file.ts";
import type { CheckedWalStore } from "./archive-check.ts";

/**
 * Stores the record of which archived WAL has been verified, in a file in the member's directory. The file is
 * not synced, because losing it only means that some WAL files are fetched again.
 */
export function checkedWalFile(dataDirectory: string, log: Log): CheckedWalStore {
  const file = join(dataDirectory, "checked-wal.json");
  return {
    read: () => {
      const read = readJson(file);
      if (!read.ok) log.warn("archive.check-not-kept", { error: read.error });
      return read.ok ? (read.value as ArchiveCheckProgress | null) : null;
    },
    write: (checked) => writeAtomically(file, `${JSON.stringify(checked)}\n`, 0o600),
  };
}
