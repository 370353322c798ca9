/** The pooler's directory. Its files are written off the main thread, which has pledges and leases to keep. */

import { constants } from "node:fs";
import { mkdir, open, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { isSameJson } from "../../base/json-hash.ts";
import { accessWithMembers, type GroupMembers } from "../../cluster/pooler/group-members.ts";
import type { PooledDatabase, PoolerHost, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import {
  type PooledName,
  type PoolerPlaces,
  pooledNames,
  renderPooler,
} from "../../postgres/pooler/render-pooler.ts";
import { rolesWithLines } from "../../postgres/pooler/render-pooler-users.ts";
import { readJson } from "../json-file.ts";

const NOTE_FILE = "note.json";

/** A reload changes none of this. */
export interface Start extends Pick<PoolerHost, "program" | "listen"> {
  /** It has only its Unix socket. Absent: it listens. */
  readonly isClosed?: true;
}

/** For the next supervisor. */
interface Note {
  readonly start: Start | null;
  readonly names: readonly PooledName[];
  /** Absent or null: no rule has a group, or they were not read yet. */
  readonly groups?: GroupMembers | null;
  /** Those that have had a line in `[users]` since PgBouncer started. Absent: none. */
  readonly roles?: readonly string[];
  /** The one that PgBouncer was started with: with another, its connected clients could cancel no query. Absent: none. */
  readonly peerId?: number;
  /** As in `WriterHold`. Absent: it does not. */
  readonly holdsWriters?: boolean;
  /** The budget of connections, as it was counted last. Absent: it was not. */
  readonly budget?: number;
}

export class PoolerFiles {
  readonly directory: string;
  readonly #places: PoolerPlaces;
  #note: Note;
  #written: { readonly settings: PoolerSettings; readonly note: Note; readonly mark: string } | null = null;

  constructor(places: PoolerPlaces) {
    this.#places = places;
    this.directory = places.poolerDirectory;
    const kept = readJson(join(this.directory, NOTE_FILE));
    // Only this class writes it. A damaged one costs a restart of PgBouncer.
    this.#note = (kept.ok ? (kept.value as Note | null) : null) ?? { start: null, names: [] };
  }

  /** What PgBouncer was last started with. Null: that is not known. */
  get start(): Start | null {
    return this.#note.start;
  }

  /** They outlast a supervisor, because PgBouncer cuts off the clients of a name that it loses. */
  get names(): readonly PooledName[] {
    return this.#note.names;
  }

  /**
   * A name that has come to mean another database is left out until the next call, so that its clients are cut off.
   *
   * @returns whether the names are others.
   */
  noteDatabases(databases: readonly PooledDatabase[]): boolean {
    const before = new Map(this.#note.names.map(({ name, database }) => [name, database]));
    const names = pooledNames(databases).filter(({ name, database }) => {
      const was = before.get(name) ?? database;
      // The primary drops or renames a database only without sessions, so writers keep none on the old one.
      return was.name === database.name && (name === database.name || was.oid === database.oid);
    });
    if (isSameJson(names, this.#note.names)) return false;
    this.#note = { ...this.#note, names };
    return true;
  }

  get groups(): GroupMembers | null {
    return this.#note.groups ?? null;
  }

  /** @returns whether they are others. */
  noteGroups(groups: GroupMembers | null): boolean {
    if (isSameJson(groups, this.groups)) return false;
    this.#note = { ...this.#note, groups };
    return true;
  }

  get holdsWriters(): boolean {
    return this.#note.holdsWriters === true;
  }

  /** @returns whether that is news. */
  noteHold(holdsWriters: boolean): boolean {
    if (holdsWriters === this.holdsWriters) return false;
    this.#note = { ...this.#note, holdsWriters };
    return true;
  }

  noteBudget(budget: number | undefined): void {
    if (budget !== undefined && budget !== this.#note.budget) this.#note = { ...this.#note, budget };
  }

  /** The next `write` looks at every file. */
  noteStart(start: Start, { peers }: PoolerSettings): void {
    this.#note = { names: this.#note.names, start, peerId: peers?.ownId ?? 0 };
  }

  /**
   * In place, so that a full disk does not keep the pooler from following a failover.
   *
   * @returns their mark.
   */
  async write(settings: PoolerSettings): Promise<string> {
    if (this.#written?.settings === settings && this.#written.note === this.#note) return this.#written.mark;
    const roles = [...new Set([...(this.#note.roles ?? []), ...rolesWithLines(settings)])];
    if (roles.length > 0) this.#note = { ...this.#note, roles };
    const note = this.#note;
    const peers = { ownId: note.peerId ?? 0, others: settings.peers?.others ?? [] };
    const access = accessWithMembers(settings.access, this.groups);
    const started = note.start?.isClosed === true ? asClosed(settings) : settings;
    const rendered = { ...started, peers, access, holdsWriters: this.holdsWriters, budget: note.budget };
    const { files, mark } = renderPooler(rendered, note.names, this.#places, roles);
    await mkdir(this.directory, { recursive: true, mode: 0o700 });
    const all = [...files, [NOTE_FILE, JSON.stringify(note)] as const];
    await Promise.all(all.map(([name, text]) => overwrite(join(this.directory, name), text)));
    this.#written = { settings, note, mark };
    return mark;
  }

  /** With the keys in it. */
  remove(): Promise<void> {
    this.#note = { start: null, names: [] };
    return rm(this.directory, { recursive: true, force: true });
  }
}

/** It has no clients to be patient for, and a new attempt finds a server that is back sooner than TCP's next one. */
function asClosed(settings: PoolerSettings): PoolerSettings {
  const { host } = settings;
  return { ...settings, host: { ...host, listen: { ...host.listen, host: "" } }, patienceMs: 0 };
}

async function overwrite(path: string, text: string): Promise<void> {
  const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    if ((await readFile(path, "utf8")) === text) return;
    const before = await file.stat();
    await file.writeFile(text);
    await file.truncate(Buffer.byteLength(text));
    // At a reload PgBouncer skips passwords whose file has the same size and the same second as before.
    const { atime, mtimeMs } = await file.stat();
    await file.utimes(atime, new Date(Math.max(before.mtimeMs, mtimeMs) + 1_000));
  } finally {
    await file.close();
  }
}
