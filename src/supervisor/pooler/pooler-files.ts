/**
 * Manages the files in the pooler's directory. They are written asynchronously, so that the supervisor's work
 * on pledges and leases does not wait for them.
 */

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

/** The options with which PgBouncer was started. A reload cannot change them. */
export interface Start extends Pick<PoolerHost, "program" | "listen"> {
  /** If true, PgBouncer has only its Unix socket. If absent, it also listens on its TCP port. */
  readonly isClosed?: true;
}

/** The state that is stored in `note.json` for the next supervisor. */
interface Note {
  readonly start: Start | null;
  readonly names: readonly PooledName[];
  /**
   * The members of the groups that rules name. Absent or null if no rule names a group, or if the members
   * have not been read yet.
   */
  readonly groups?: GroupMembers | null;
  /** The roles that have had a line in `[users]` since PgBouncer started. Absent if there are none. */
  readonly roles?: readonly string[];
  /**
   * The `peer_id` that PgBouncer was started with. With another id, its connected clients could not cancel
   * their queries. If absent, PgBouncer has no peer id.
   */
  readonly peerId?: number;
  /** Whether writers' logins are made to wait (see `WriterHold`). Absent means false. */
  readonly holdsWriters?: boolean;
  /** The connection budget, as last counted. Absent if it has not been counted. */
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
    // The file is not validated, because only this class writes it. A damaged file only costs a restart of
    // PgBouncer.
    this.#note = (kept.ok ? (kept.value as Note | null) : null) ?? { start: null, names: [] };
  }

  /** The options with which PgBouncer was last started, or null if they are not known. */
  get start(): Start | null {
    return this.#note.start;
  }

  /**
   * The database names that have a line in `[databases]`. They are stored for the next supervisor, because
   * PgBouncer disconnects the clients of a name that is removed.
   */
  get names(): readonly PooledName[] {
    return this.#note.names;
  }

  /**
   * Updates the names from the primary's databases. A name that has come to mean another database is omitted
   * until the next call, so that its clients are disconnected.
   *
   * @returns whether the names have changed.
   */
  noteDatabases(databases: readonly PooledDatabase[]): boolean {
    const before = new Map(this.#note.names.map(({ name, database }) => [name, database]));
    const names = pooledNames(databases).filter(({ name, database }) => {
      const was = before.get(name) ?? database;
      // Only a reader's name needs the same oid. The primary drops or renames a database only if it has no
      // sessions, so no writer is still connected to the old one.
      return was.name === database.name && (name === database.name || was.oid === database.oid);
    });
    if (isSameJson(names, this.#note.names)) return false;
    this.#note = { ...this.#note, names };
    return true;
  }

  get groups(): GroupMembers | null {
    return this.#note.groups ?? null;
  }

  /** Records the members of the groups. @returns whether they have changed. */
  noteGroups(groups: GroupMembers | null): boolean {
    if (isSameJson(groups, this.groups)) return false;
    this.#note = { ...this.#note, groups };
    return true;
  }

  get holdsWriters(): boolean {
    return this.#note.holdsWriters === true;
  }

  /** Records whether writers' logins are made to wait. @returns whether that has changed. */
  noteHold(holdsWriters: boolean): boolean {
    if (holdsWriters === this.holdsWriters) return false;
    this.#note = { ...this.#note, holdsWriters };
    return true;
  }

  noteBudget(budget: number | undefined): void {
    if (budget !== undefined && budget !== this.#note.budget) this.#note = { ...this.#note, budget };
  }

  /**
   * Records a new start of PgBouncer, and keeps only the database names of the previous record. The next
   * `write` compares every file again.
   */
  noteStart(start: Start, { peers }: PoolerSettings): void {
    this.#note = { names: this.#note.names, start, peerId: peers?.ownId ?? 0 };
  }

  /**
   * Writes the files in place, so that a full disk does not keep the pooler from following a failover.
   *
   * @returns the fingerprint of the files.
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

  /** Removes the directory, including the keys in it. */
  remove(): Promise<void> {
    this.#note = { start: null, names: [] };
    return rm(this.directory, { recursive: true, force: true });
  }
}

/**
 * Returns the settings for a PgBouncer without a TCP port. Such a PgBouncer has no clients that long timeouts
 * would protect. It gets short ones, because a new connection attempt finds a recovered server sooner than
 * TCP's next retry.
 */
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
    // The modification time is advanced, because at a reload PgBouncer skips a password file that has the
    // same size and the same second of modification as before.
    const { atime, mtimeMs } = await file.stat();
    await file.utimes(atime, new Date(Math.max(before.mtimeMs, mtimeMs) + 1_000));
  } finally {
    await file.close();
  }
}
