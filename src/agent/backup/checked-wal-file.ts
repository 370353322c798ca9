import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import type { CheckedWal } from "../../cluster/backup/checked-wal.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import { readJson } from "../../supervisor/json-file.ts";
import type { CheckedWalStore } from "./archive-check.ts";

/** What was checked of the archive, in the member's directory. It is not synced: without it files are only fetched once more. */
export function checkedWalFile(dataDirectory: string, log: Log): CheckedWalStore {
  const file = join(dataDirectory, "checked-wal.json");
  return {
    read: () => {
      const read = readJson(file);
      if (!read.ok) log.warn("archive.check-not-kept", { error: read.error });
      return read.ok ? (read.value as CheckedWal | null) : null;
    },
    write: (checked) => writeWhole(file, `${JSON.stringify(checked)}\n`, 0o600),
  };
}
