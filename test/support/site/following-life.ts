/** A cluster that follows servers which are not guacamole's, and those servers. */
import { expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { createLedgerDatabase } from "../../../src/postgres/ledger-writer.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { PlainServers } from "../adopt/plain-servers.ts";
import { ClusterLife, makeCluster, newestPostgres } from "../cluster-life.ts";
import { LOGIN } from "../cluster-story.ts";
import type { Run } from "../tested-binary.ts";

/** With what a password file has to escape. */
export const SOURCE_PASSWORD = "of:the\\source-only";
const LOG_LINES_SHOWN = 25;

/** Has a server's data directory, its socket and its log. */
export const besideOf = ({ dataDirectory }: LocalMember): string => dirname(dataDirectory);

export class FollowingLife extends ClusterLife {
  /** Only its directories and ports are used: no guacamole runs there. */
  readonly source: ClusterLife;
  readonly plain: PlainServers;
  readonly passwordFile: string;
  readonly one: LocalMember;
  readonly two: LocalMember;

  constructor(installation: Installation = newestPostgres()) {
    super(makeCluster(3, installation));
    this.source = new ClusterLife(makeCluster(2, installation));
    this.plain = new PlainServers(this.source);
    [this.one, this.two] = [this.source.cluster.member("m1"), this.source.cluster.member("m2")];
    this.passwordFile = join(this.source.cluster.root, "source.password");
    writeFileSync(this.passwordFile, `${SOURCE_PASSWORD}\n`);
  }

  /** Both servers of the source, for libpq. */
  get hosts(): string {
    return `host=127.0.0.1,127.0.0.1 port=${this.one.postgresPort},${this.two.postgresPort}`;
  }

  /** The command line on a host that runs. */
  async run(...args: readonly string[]): Promise<Run> {
    const member = this.cluster.members.find(({ process }) => process !== null);
    if (member === undefined) throw new Error("no member runs");
    return this.ask(member, ...args);
  }

  /** The same, where it must succeed. @returns all that it printed. */
  async succeed(...args: readonly string[]): Promise<string> {
    const run = await this.run(...args);
    expect(run).toMatchObject({ exitCode: 0 });
    return `${run.stdout}${run.stderr}`;
  }

  async head(): Promise<LocalMember> {
    return this.cluster.member((await this.now()).site?.head ?? "");
  }

  /** Writes a row on that server of the source, and waits until every member that runs serves it, and streams. */
  async untilFollows(server: LocalMember, note: string): Promise<void> {
    const statements = [
      "CREATE TABLE IF NOT EXISTS notes (note text)",
      `INSERT INTO notes VALUES ('${note}')`,
    ];
    this.plain.sql(server, ...statements);
    const running = this.cluster.members.filter(({ process }) => process !== null);
    for (const member of running)
      await this.until(`${member.name} has the row '${note}'`, () => this.hasNote(member, note));
    await this.seen(
      "all stream",
      ({ site, members }) =>
        site?.source === `127.0.0.1:${server.postgresPort}` &&
        site.isStreaming === true &&
        members.filter(({ state }) => state === "streaming").length === running.length,
    );
  }

  async hasNote(member: LocalMember, note: string): Promise<boolean> {
    return (await this.sql(member, `SELECT count(*) FROM notes WHERE note = '${note}'`)) === "1";
  }

  /** Replaces `pg_hba.conf` in a server's data directory. */
  setRules(server: LocalMember, rules: readonly string[]): void {
    writeFileSync(join(server.dataDirectory, "pg_hba.conf"), `${rules.join("\n")}\n`);
    this.plain.sql(server, "SELECT pg_reload_conf()");
  }

  /** Only the superuser gets in, until `setRules`. */
  async cutOff(server: LocalMember): Promise<void> {
    this.setRules(server, ["host all postgres all trust"]);
    await this.until("the head is cut off", async () => {
      this.plain.sql(server, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
      return (await this.now()).site?.problem?.includes("pg_hba.conf") === true;
    });
  }

  /** Writes until the server has removed its present WAL file. */
  async untilWalIsRemoved(server: LocalMember): Promise<void> {
    const needed = this.plain.sql(server, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())");
    await this.until(`the source has removed ${needed}`, async () => {
      this.plain.sql(server, "INSERT INTO notes VALUES ('filler')", "SELECT pg_switch_wal()", "CHECKPOINT");
      return !existsSync(join(server.dataDirectory, "pg_wal", needed));
    });
  }

  /** How often each member's supervisor has logged an event. */
  counts(event: string): readonly number[] {
    return this.cluster.members.map((member) => this.countEvents(member, event));
  }

  /** From now on rows are written to whichever server of either side accepts them. */
  async startWritingTo({ postgresPort }: LocalMember, socketDirectory: string): Promise<void> {
    await createLedgerDatabase({ ...LOGIN, socketDirectory, port: postgresPort });
    const servers = [this.one, this.two, ...this.cluster.members];
    await this.writeTo(
      servers.map((each, at) => ({ name: `server ${at}`, host: "127.0.0.1", port: each.postgresPort })),
    );
  }

  protected override async removeCluster(): Promise<void> {
    await super.removeCluster();
    await this.source.remove();
  }

  protected override async printLogs(part: string): Promise<void> {
    await super.printLogs(part);
    for (const { dataDirectory } of [this.one, this.two]) {
      const file = join(dirname(dataDirectory), "plain.log");
      const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(-LOG_LINES_SHOWN) : [];
      process.stdout.write(`\nthe end of ${file}:\n${lines.join("\n")}\n`);
    }
  }
}
