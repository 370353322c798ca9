/** Stores a `WritersRecord` in the member's directory, so that it survives a restart of the member. */
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import type { WritersRecord } from "../../decision/kubernetes/decide-stray-writers.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import { readJson } from "../../supervisor/json-file.ts";

export interface WritersRecordStore {
  read(): WritersRecord | null;
  write(record: WritersRecord | null): void;
}

/** The file is not synced, because that would delay a promotion. */
export function writersRecordFile(dataDirectory: string, log: Log): WritersRecordStore {
  const file = join(dataDirectory, "stray-writers.json");
  return {
    read: () => {
      const read = readJson(file);
      if (!read.ok) log.warn("stray-writers.not-read", { error: read.error });
      return read.ok ? (read.value as WritersRecord | null) : null;
    },
    write: (record) => writeAtomically(file, `${JSON.stringify(record)}\n`, 0o600),
  };
}
