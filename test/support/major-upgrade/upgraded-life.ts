/** A cluster on an older major, on a machine that has the newest one too. */

import { expect } from "bun:test";
import { chownSync, mkdirSync, readdirSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { MajorDocument } from "../../../src/api/major-upgrade/upgrade-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import {
  isWritableAndAllStreaming,
  type LocalMember,
  type MemberHost,
} from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { ClusterLife, makeCluster } from "../cluster-life.ts";
import { wantsNewestPostgres } from "../postgres/newest-postgres.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";

export const NEWEST = defined(allMajors().at(-1), "PostgreSQL is installed");

/** A run on Debian's newest PostgreSQL upgrades from the major before it, and leaves the earlier ones to the other runs. */
export const IS_FROM_PREVIOUS = wantsNewestPostgres(process.env);
export const upgradedFrom = (usual: number): number => (IS_FROM_PREVIOUS ? NEWEST.major - 1 : usual);

/** One row for each table of the present database, with a hash of all its rows. */
const CONTENTS = `SELECT oid::regclass, (xpath('/row/hash/text()', query_to_xml(
    format('SELECT md5(coalesce(string_agg(t::text, '','' ORDER BY t::text), '''')) AS hash FROM %s t', oid::regclass), false, true, '')))[1]
  FROM pg_class WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relnamespace = 'public'::regnamespace ORDER BY relname`;

const SAMPLE = [
  "CREATE TABLE orders (id serial PRIMARY KEY, customer text, note text)",
  "INSERT INTO orders (customer, note) SELECT 'c' || n % 97, repeat(md5(n::text), CASE WHEN n % 500 = 0 THEN 4000 ELSE 1 END) FROM generate_series(1, 20000) n",
  "CREATE INDEX ON orders (customer)",
  "CREATE INDEX ON orders USING hash (note)",
  "DELETE FROM orders WHERE id % 10 = 0",
  "CREATE TABLE parts (id int, at date) PARTITION BY RANGE (id)",
  "CREATE TABLE parts_1 PARTITION OF parts FOR VALUES FROM (0) TO (1000)",
  "INSERT INTO parts SELECT n, date '2020-01-01' + n FROM generate_series(1, 900) n",
  "CREATE MATERIALIZED VIEW totals AS SELECT customer, count(*) FROM orders GROUP BY 1",
  "CREATE TABLE empty (id int PRIMARY KEY)",
  "CREATE UNLOGGED TABLE scratch AS SELECT 1 AS id",
  "SELECT lo_from_bytea(4711, 'a large object')",
  "CREATE EXTENSION amcheck",
  "VACUUM orders",
];

/** The programs of this major. Members that start afterwards find those of all others too. */
export function installedBesideNewest(major: number) {
  const places = [
    ...(process.env["PATH"] ?? "").split(delimiter),
    ...allMajors().map(({ binDirectory }) => binDirectory),
  ];
  process.env["PATH"] = [...new Set(places)].join(delimiter);
  const installation = allMajors().find((each) => each.major === major);
  return defined(installation, `PostgreSQL ${major} is installed`);
}

export class UpgradedLife extends ClusterLife {
  readonly from: number;

  /** @param hosts as for `makeCluster`. */
  constructor(from: number, size = 3, hosts?: readonly MemberHost[]) {
    super(makeCluster(size, installedBesideNewest(from), hosts));
    this.from = from;
  }

  /** Tables of many kinds, in the database `postgres`. */
  async fill(...more: readonly string[]): Promise<void> {
    const primary = await this.primary();
    for (const statement of [...SAMPLE, ...more])
      expect(await this.sql(primary, statement)).not.toContain("ERROR");
  }

  /** An empty directory that PostgreSQL's user owns. */
  makeDirectory(name: string): string {
    const path = join(this.cluster.root, name);
    const { uid, gid } = postgresUser();
    mkdirSync(path, { mode: 0o700 });
    chownSync(path, uid, gid);
    return path;
  }

  get anyMember(): LocalMember {
    return defined(
      this.cluster.members.find(({ process }) => process !== null),
      "a member runs",
    );
  }

  upgrade(...options: readonly string[]): Promise<Run> {
    return this.ask(this.anyMember, "postgres", "upgrade", "--to", String(NEWEST.major), ...options);
  }

  /** @returns the operation's id. */
  async beginUpgrade(...options: readonly string[]): Promise<string> {
    const { stdout, stderr } = await this.upgrade("--no-wait", "--output", "json", ...options);
    if (stdout === "") throw new Error(stderr);
    return JSON.parse(stdout).id;
  }

  async ended(id: string): Promise<OperationDocument> {
    let operation: OperationDocument | undefined;
    await this.until("the operation has ended", async () => {
      const { stdout } = await this.ask(this.anyMember, "operation", "show", id, "--output", "json");
      operation = stdout === "" ? undefined : JSON.parse(stdout);
      return operation !== undefined && operation.status !== "running";
    });
    return defined(operation, "it has ended");
  }

  async major(): Promise<MajorDocument> {
    return JSON.parse(await this.command("postgres", "show", "--output", "json"));
  }

  contentsOf(member: LocalMember, database = "postgres"): Promise<string> {
    return this.sql(member, CONTENTS, database);
  }

  /** What an upgrade has left beside the members' data. */
  get leftOvers(): readonly string[] {
    return this.cluster.members.flatMap(({ dataDirectory }) =>
      readdirSync(dirname(dataDirectory)).filter((name) => /upgrade|aside/.test(name)),
    );
  }

  /** How often each member was cloned. */
  get clones(): readonly number[] {
    return this.cluster.members.map((member) => this.countEvents(member, "supervisor.clone.started"));
  }

  /** All members run this major, have these tables, and pass `pg_amcheck`. Every acknowledged row is there. */
  async expectWhole(major: number, contents: string, members = this.cluster.members): Promise<void> {
    await this.seen("all stream", (seen) =>
      isWritableAndAllStreaming({
        ...seen,
        members: seen.members.filter(({ name }) => members.some((each) => each.name === name)),
      }),
    );
    await this.untilWritesGoOn();
    await this.expectNothingLost();
    const acknowledged = this.ledger.acknowledged.length;
    for (const member of members) {
      expect(await this.sql(member, "SELECT current_setting('server_version_num')::int / 10000")).toBe(
        `${major}`,
      );
      expect(await this.contentsOf(member)).toBe(contents);
      await this.until(
        `${member.name} has replayed the ledger`,
        async () => Number(await this.sql(member, "SELECT count(*) FROM ledger", "ledger")) >= acknowledged,
      );
      const place = ["-h", member.socketDirectory, "-p", `${member.postgresPort}`, "-U", "postgres"];
      const checked = Bun.spawn(
        [join(NEWEST.binDirectory, "pg_amcheck"), ...place, "--heapallindexed", "postgres"],
        {
          env: bareEnvironment(),
          stderr: "pipe",
        },
      );
      expect([await checked.exited, await checked.stdout.text(), await checked.stderr.text()]).toEqual([
        0,
        "",
        "",
      ]);
    }
  }
}
