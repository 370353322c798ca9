/**
 * Manages the files in the pooler's directory. They are written asynchronously, so that the supervisor's work
 * on pledges and leases does not wait for them.
 */

import { constants } from "node:fs";
import { mkdir, open, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { isSameJson } from "../../base/json-hash.ts";
import { expandGroupsInAccess, type GroupMembers } from "../../cluster/pooler/group-members.ts";
import type { PooledDatabase, PoolerHost, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import {
  type DatabaseEntry,
  databaseEntriesOf,
  type PoolerPaths,
  renderPooler,
} from "../../postgres/pooler/render-pooler.ts";
import { rolesInUsersSection } from "../../postgres/pooler/render-pooler-users.ts";
import { readJson } from "../json-file.ts";

const RECORD_FILE = "note.json";

/** The options with which PgBouncer was started. A reload cannot change them. */
export interface PoolerStartOptions extends Pick<PoolerHost, "program" | "listen"> {
  /** If true, PgBouncer has only its Unix socket. If absent, it also listens on its TCP port. */
  readonly isClosed?: true;
}

/** The state that is stored in `note.json` for the next supervisor. */
interface PoolerRecord {
  readonly start: PoolerStartOptions | null;
  readonly names: readonly DatabaseEntry[];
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
  readonly #paths: PoolerPaths;
  #record: PoolerRecord;
  #lastWritten: {
    readonly settings: PoolerSettings;
    readonly note: PoolerRecord;
    readonly mark: string;
  } | null = null;

  constructor(paths: PoolerPaths) {
    this.#paths = paths;
    this.directory = paths.poolerDirectory;
    const stored = readJson(join(this.directory, RECORD_FILE));
    // The file is not validated, because only this class writes it. A damaged file only costs a restart of
    // PgBouncer.
    this.#record = (stored.ok ? (stored.value as PoolerRecord | null) : null) ?? { start: null, names: [] };
  }

  /** The options with which PgBouncer was last started, or null if they are not known. */
  get start(): PoolerStartOptions | null {
    return this.#record.start;
  }

  /**
   * The database names that have a line in `[databases]`. They are stored for the next supervisor, because
   * PgBouncer disconnects the clients of a name that is removed.
   */
  get names(): readonly DatabaseEntry[] {
    return this.#record.names;
  }

  /**
   * Updates the names from the primary's databases. A name that has come to mean another database is omitted
   * until the next call, so that its clients are disconnected.
   *
   * @returns whether the names have changed.
   */
  recordDatabases(databases: readonly PooledDatabase[]): boolean {
    const previousByName = new Map(this.#record.names.map(({ name, database }) => [name, database]));
    const names = databaseEntriesOf(databases).filter(({ name, database }) => {
      const previous = previousByName.get(name) ?? database;
      // Only a reader's name needs the same oid. The primary drops or renames a database only if it has no
      // sessions, so no writer is still connected to the old one.
      return previous.name === database.name && (name === database.name || previous.oid === database.oid);
    });
    if (isSameJson(names, this.#record.names)) return false;
    this.#record = { ...this.#record, names };
    return true;
  }

  get groups(): GroupMembers | null {
    return this.#record.groups ?? null;
  }

  /** Records the members of the groups. @returns whether they have changed. */
  recordGroups(groups: GroupMembers | null): boolean {
    if (isSameJson(groups, this.groups)) return false;
    this.#record = { ...this.#record, groups };
    return true;
  }

  get holdsWriters(): boolean {
    return this.#record.holdsWriters === true;
  }

  /** Records whether writers' logins are made to wait. @returns whether that has changed. */
  recordWriterHold(holdsWriters: boolean): boolean {
    if (holdsWriters === this.holdsWriters) return false;
    this.#record = { ...this.#record, holdsWriters };
    return true;
  }

  recordBudget(budget: number | undefined): void {
    if (budget !== undefined && budget !== this.#record.budget) this.#record = { ...this.#record, budget };
  }

  /**
   * Records a new start of PgBouncer, and keeps only the database names of the previous record. The next
   * `write` compares every file again.
   */
  recordStart(start: PoolerStartOptions, { peers }: PoolerSettings): void {
    this.#record = { names: this.#record.names, start, peerId: peers?.ownId ?? 0 };
  }

  /**
   * Writes the files in place, so that a full disk does not keep the pooler from following a failover.
   *
   * @returns the fingerprint of the files.
   */
  async write(settings: PoolerSettings): Promise<string> {
    if (this.#lastWritten?.settings === settings && this.#lastWritten.note === this.#record)
      return this.#lastWritten.mark;
    const roles = [...new Set([...(this.#record.roles ?? []), ...rolesInUsersSection(settings)])];
    if (roles.length > 0) this.#record = { ...this.#record, roles };
    const record = this.#record;
    const peers = { ownId: record.peerId ?? 0, others: settings.peers?.others ?? [] };
    const access = expandGroupsInAccess(settings.access, this.groups);
    const effectiveSettings = record.start?.isClosed === true ? withClosedPort(settings) : settings;
    const rendered = {
      ...effectiveSettings,
      peers,
      access,
      holdsWriters: this.holdsWriters,
      budget: record.budget,
    };
    const { files, mark } = renderPooler(rendered, record.names, this.#paths, roles);
    await mkdir(this.directory, { recursive: true, mode: 0o700 });
    const allFiles = [...files, [RECORD_FILE, JSON.stringify(record)] as const];
    await Promise.all(allFiles.map(([name, text]) => overwrite(join(this.directory, name), text)));
    this.#lastWritten = { settings, note: record, mark };
    return mark;
  }

  /** Removes the directory, including the keys in it. */
  remove(): Promise<void> {
    this.#record = { start: null, names: [] };
    return rm(this.directory, { recursive: true, force: true });
  }
}

/**
 * Returns the settings for a PgBouncer without a TCP port. Such a PgBouncer has no clients that long timeouts
 * would protect. It gets short ones, because a new connection attempt finds a recovered server sooner than
 * TCP's next retry.
 */
function withClosedPort(settings: PoolerSettings): PoolerSettings {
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
