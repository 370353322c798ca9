/** One primary with a tablespace, an archive and backups, whose supervisor is asked for rehearsals as a member asks it. */
import { afterAll, beforeAll, expect } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { type BackupReport, restoreSourceOf } from "../../../src/cluster/backup/backup.ts";
import type { BackupTool, BackupType } from "../../../src/cluster/backup/backup-tool.ts";
import type { RestoreTestReport, RestoreTestRequest } from "../../../src/cluster/backup/restore-test.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import type { RestoreTestLocation } from "../../../src/supervisor/backup/restore-test-manager.ts";
import { PostgresFarm, type TestServer } from "../postgres/postgres-farm.ts";
import { until } from "../until.ts";

export class RehearsedServer {
  server!: TestServer;
  restoreCommand = "";
  #tool!: BackupTool;

  /** Within a `describe`: the server lives as long as that. */
  constructor(installation: Installation, kind: BackupTool["kind"], more: Record<string, string> = {}) {
    let farm: PostgresFarm;
    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      const parameters = { archive_mode: "on", max_prepared_transactions: "2", autovacuum: "off", ...more };
      this.server = await farm.addPrimary("m1", { parameters });
      this.server.runAsOwner(["mkdir", ...["archive", "backups", "fast"].map((name) => this.place(name))]);
      const archiveCommand = kind === "pgbackrest" ? this.#usePgBackRest() : this.#usePgBasebackup();
      this.sql(
        `ALTER SYSTEM SET archive_command = '${archiveCommand}'`,
        "SELECT pg_reload_conf()",
        `CREATE TABLESPACE fast LOCATION '${this.place("fast")}'`,
        "CREATE TABLE account (n int PRIMARY KEY, owner text) TABLESPACE fast",
        "INSERT INTO account SELECT n, 'private-' || n FROM generate_series(1, 1000) AS n",
      );
      await this.backUp();
    });
    afterAll(() => farm.remove());
  }

  place(name: string): string {
    return join(dirname(this.server.paths.dataDirectory), name);
  }

  #usePgBasebackup(): string {
    this.#tool = { kind: "pg_basebackup", directory: this.place("backups"), walDirectory: null };
    this.restoreCommand = `cp ${this.place("archive")}/%f "%p"`;
    return `cp %p ${this.place("archive")}/%f`;
  }

  #usePgBackRest(): string {
    const { paths, socketDirectory, port } = this.server;
    const configFile = this.place("pgbackrest.conf");
    const own = ["log-path", "lock-path", "spool-path"].map((key) => `${key}=${this.place(key)}`);
    const pg = [`pg1-path=${paths.dataDirectory}`, `pg1-socket-path=${socketDirectory}`, `pg1-port=${port}`];
    const global = [
      `repo1-path=${this.place("backups")}`,
      "compress-type=lz4",
      "log-level-file=off",
      "job-retry=0",
      ...own,
    ];
    writeFileSync(configFile, ["[global]", ...global, "[orders]", ...pg, "pg1-user=postgres", ""].join("\n"));
    this.#tool = {
      kind: "pgbackrest",
      program: "pgbackrest",
      stanza: "orders",
      configFile,
      repository: null,
    };
    const command = `pgbackrest --config=${configFile} --stanza=orders`;
    this.server.runAsOwner([...command.split(" "), "stanza-create"]);
    this.restoreCommand = `${command} archive-get %f "%p"`;
    return `${command} archive-push %p`;
  }

  /** Each must succeed. @returns what the last has printed. */
  sql(...statements: readonly string[]): string {
    const said = statements.map((each) => this.server.sql(each));
    expect(said.join("\n")).not.toContain("ERROR");
    return said.at(-1) ?? "";
  }

  list(): Promise<BackupReport> {
    return this.server.backups({ kind: "list-backups", tool: this.#tool });
  }

  async tryBackup(how: { type?: BackupType; unsound?: readonly string[] } = {}): Promise<BackupReport> {
    const operationId = crypto.randomUUID();
    await this.server.backups({ kind: "make-backup", tool: this.#tool, member: "m1", operationId, ...how });
    return until("the backup has ended", async () => {
      const report = await this.list();
      return report.running === null ? report : null;
    });
  }

  async backUp(): Promise<void> {
    expect((await this.tryBackup()).problem).toBeNull();
  }

  /** @returns the name of the WAL file that has the statement. */
  async archive(statement: string): Promise<string> {
    const wal = this.sql(statement, "SELECT pg_walfile_name(pg_switch_wal() - 1)");
    await until(`${wal} is archived`, async () =>
      existsSync(join(this.server.paths.dataDirectory, "pg_wal", "archive_status", `${wal}.ready`))
        ? null
        : true,
    );
    return wal;
  }

  /** For the newest backup, and a new restore point. */
  async request(changes: Partial<RestoreTestRequest> = {}): Promise<RestoreTestRequest> {
    const report = await this.server.backups({ kind: "list-backups", tool: this.#tool });
    const backup = report.backups.at(-1);
    if (backup === undefined) throw new Error("there is no backup");
    const name = crypto.randomUUID();
    const lsn = Number(this.sql(`SELECT pg_create_restore_point('${name}') - '0/0'`)) as Lsn;
    const wal = await this.archive("SELECT");
    const timeline = Number.parseInt(wal.slice(0, 8), 16) as TimelineId;
    return {
      operationId: name,
      backup,
      source: restoreSourceOf(report, backup),
      restoreCommand: this.restoreCommand,
      point: { name, timeline, lsn },
      history: { timeline, ancestors: [] },
      checks: [],
      ...changes,
    };
  }

  async begin(
    changes: Partial<RestoreTestRequest> = {},
    place?: RestoreTestLocation,
  ): Promise<RestoreTestRequest> {
    const rehearsal = await this.request(changes);
    await this.server.rehearsal({
      kind: "begin-rehearsal",
      rehearsal,
      ...(place === undefined ? {} : { place }),
    });
    return rehearsal;
  }

  untilReport(what: string, isWanted: (report: RestoreTestReport) => boolean): Promise<RestoreTestReport> {
    return until(what, async () => {
      const report = await this.server.rehearsal({ kind: "describe-rehearsal" });
      return report !== null && isWanted(report) ? report : null;
    });
  }

  /** However it ends, nothing is left of the copy. @returns its phase and its message, with a colon between them. */
  async result(): Promise<string> {
    const { phase, message } = await this.untilReport("the rehearsal has ended", (report) =>
      ["succeeded", "failed"].includes(report.phase),
    );
    expect(existsSync(this.server.paths.rehearsalDirectory)).toBe(false);
    expect(readdirSync(this.place("fast"))).toEqual([expect.stringMatching(/^PG_/)]);
    return `${phase}: ${message}`;
  }

  /** What the last rehearsal has found at fault. */
  async fault(): Promise<RestoreTestReport["fault"]> {
    return (await this.server.rehearsal({ kind: "describe-rehearsal" }))?.fault;
  }

  async rehearse(changes: Partial<RestoreTestRequest> = {}, place?: RestoreTestLocation): Promise<string> {
    await this.begin(changes, place);
    return this.result();
  }

  /** All files of the archive and of the backups, in order. */
  stored(): readonly string[] {
    return ["archive", "backups"].flatMap((name) =>
      readdirSync(this.place(name), { recursive: true, encoding: "utf8" })
        .toSorted()
        .map((file) => join(this.place(name), file)),
    );
  }
}

/** A second call undoes it. @param at a share of the file's length, or an offset. */
export function flipBit(file: string, at: number): void {
  const bytes = readFileSync(file);
  const offset = at < 1 ? Math.floor(bytes.length * at) : at;
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 0x10, offset);
  writeFileSync(file, bytes);
}
