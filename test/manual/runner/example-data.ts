/** The data that the recipes speak of, and looks at it that ask PostgreSQL, not guacamole. */
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { untilEachSays } from "./looks.ts";
import type { ManualHosts } from "./manual-hosts.ts";
import { newPassword } from "./terminal.ts";

export const PASSWORD = "only-on-these-hosts";
/** For `guacamole role password`. */
export const NEW_PASSWORD = newPassword(PASSWORD);
/** On a disk of its own, as far as guacamole knows. */
export const TABLESPACE = "/srv/fast";

/** A table of the role `app`, in a database of that role. Its rows are numbered from 1. */
export class ExampleTable {
  readonly #story: ManualHosts;
  readonly #database: string;
  readonly #table: string;

  constructor(story: ManualHosts, database: string, table: string) {
    this.#story = story;
    this.#database = database;
    this.#table = table;
  }

  /** With its database and its role, and without rows. */
  async create(host: DebianHost = this.#story.host("m1")): Promise<void> {
    await host.succeed("guacamole", "role", "set", "app", "--login");
    await host.succeed("sh", "-c", `echo ${PASSWORD} | guacamole role password app --stdin`);
    await host.succeed("guacamole", "database", "set", this.#database, "--owner", "app");
    await this.#story.sql(
      host,
      `SET ROLE app; CREATE TABLE ${this.#table} (id int PRIMARY KEY)`,
      this.#database,
    );
  }

  async moveToTablespace(): Promise<void> {
    for (const host of this.#story.hosts)
      await host.succeed("install", "-d", "-o", "postgres", "-m", "700", TABLESPACE);
    await this.#write(`CREATE TABLESPACE fast OWNER app LOCATION '${TABLESPACE}'`);
    await this.#write(`ALTER TABLE ${this.#table} SET TABLESPACE fast`);
  }

  async fillTo(rows: number): Promise<void> {
    await this.#write(`INSERT INTO ${this.#table} SELECT generate_series(1, ${rows}) ON CONFLICT DO NOTHING`);
  }

  /** @returns a moment before, in UTC without a zone. */
  async drop(): Promise<string> {
    const moment = await this.#write("SELECT clock_timestamp() AT TIME ZONE 'UTC' FROM pg_sleep(0.01)");
    await this.#write(`DROP TABLE ${this.#table}`);
    return moment;
  }

  /** Null: there is no such table. */
  async rowsOn(host: DebianHost): Promise<number | null> {
    const ask = (text: string) => this.#story.sql(host, text, this.#database);
    if ((await ask(`SELECT to_regclass('${this.#table}')`)) === "") return null;
    return Number(await ask(`SELECT count(*) FROM ${this.#table}`));
  }

  /** @param rows null: there is no such table. */
  untilRows(rows: number | null, hosts: readonly DebianHost[] = this.#story.hosts): Promise<void> {
    const question =
      rows === null ? `SELECT to_regclass('${this.#table}')` : `SELECT count(*) FROM ${this.#table}`;
    return untilEachSays(this.#story, question, String(rows ?? ""), { hosts, database: this.#database });
  }

  async #write(text: string): Promise<string> {
    return this.#story.sql(await this.#story.primary(), text, this.#database);
  }
}

export async function isUp(host: DebianHost): Promise<boolean> {
  return (await host.run("pg_isready", "-q", "-h", "/run/postgresql")).exitCode === 0;
}

/** The names of the hosts whose PostgreSQL takes writes. */
export async function writersOf(story: ManualHosts): Promise<readonly string[]> {
  const names = [];
  for (const host of story.hosts)
    if ((await isUp(host)) && (await story.sql(host, "SELECT pg_is_in_recovery()")) === "f")
      names.push(host.name);
  return names;
}

/** Without the minute of `archive_timeout`. */
export async function archiveNow(story: ManualHosts): Promise<void> {
  const primary = await story.primary();
  const file = await story.sql(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)");
  const isArchived = `SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`;
  await story.until(`${file} is archived`, async () => (await story.sql(primary, isArchived)) === "t");
}

/** The pages name members as if m1 were primary, and a restart hands over to either of the others. */
export async function makeM1Primary(story: ManualHosts): Promise<void> {
  const m1 = story.host("m1");
  if ((await story.primary()) !== m1) await m1.succeed("guacamole", "switchover", "m1");
  await story.untilWhole();
}
