/** The pooler's directory. Its files are written off the main thread, which has pledges and leases to keep. */
import { constants } from "node:fs";
import { mkdir, open, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { readJson } from "../json-file.ts";
import { object, texts, whole } from "../socket/fields.ts";

const NOTE_FILE = "note.json";

/** For the next supervisor: what the running PgBouncer was started with, and the databases. A name that it loses has its clients cut off. */
export interface PoolerNote {
  readonly start: readonly string[];
  readonly port: number;
  readonly databases: readonly string[];
}

/** Null: there is none, or a crash of the host has damaged it. */
export function readNote(directory: string): PoolerNote | null {
  const kept = readJson(join(directory, NOTE_FILE));
  if (!kept.ok || kept.value === null) return null;
  return object({ start: texts, port: whole, databases: names })(kept.value, NOTE_FILE);
}

/** A database's name may have a line break. */
function names(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.map(String) : [];
}

/**
 * In place, so that a full disk does not keep the pooler from following a failover. PgBouncer reads them only when it is told to.
 */
export async function writeFiles(
  directory: string,
  files: ReadonlyMap<string, string>,
  note: PoolerNote,
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await Promise.all([...files].map(([name, text]) => overwrite(join(directory, name), text)));
  await overwrite(join(directory, NOTE_FILE), JSON.stringify(note));
}

/** With the keys in it. */
export function removeFiles(directory: string): Promise<void> {
  return rm(directory, { recursive: true, force: true });
}

async function overwrite(path: string, text: string): Promise<void> {
  const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    if ((await readFile(path, "utf8")) === text) return;
    await file.writeFile(text);
    await file.truncate(Buffer.byteLength(text));
  } finally {
    await file.close();
  }
}
