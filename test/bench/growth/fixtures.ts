/** Servers of a given size, made in seconds. They have no rows, because nothing that is measured reads an application's rows. */
import {
  appendFileSync,
  existsSync,
  linkSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { endianness, tmpdir } from "node:os";
import { join } from "node:path";
import { testedPostgres } from "../program.ts";
import { type LoneMember, makeOwnedDirectory } from "./lone-member.ts";

/** Tables take a minute to create, so their servers are kept for the next run. */
export const KEPT_FIXTURES = join(tmpdir(), "guacamole-growth-fixtures");
const SEGMENTS_PER_LOG = 256;
/** The server's WAL begins here, which leaves room for all archived files before it. */
const FIRST_SEGMENT = 0x40000;
const FIRST_TENANT_OID = 1_000_000;
/** Fewer than the hard links that ext4 allows for one file. */
const LINKS_MAX = 50_000;

export function numbered(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`);
}

function hex(value: number): string {
  return value.toString(16).toUpperCase().padStart(8, "0");
}

function segmentName(timeline: number, segment: number): string {
  return hex(timeline) + hex(Math.floor(segment / SEGMENTS_PER_LOG)) + hex(segment % SEGMENTS_PER_LOG);
}

async function initdb(member: LoneMember, timeline = 1): Promise<void> {
  const data = member.dataDirectory;
  await member.program("initdb", "--no-sync", "--auth=trust", "--username=postgres", data);
  await member.program("pg_resetwal", "-l", segmentName(timeline, FIRST_SEGMENT), data);
  // Autovacuum's own work would be counted as guacamole's.
  appendFileSync(join(data, "postgresql.conf"), "autovacuum = off\n");
}

async function startServer(member: LoneMember, options = ""): Promise<void> {
  const lines = `port = ${member.postgresPort}\nunix_socket_directories = '${member.directory}'\n`;
  appendFileSync(join(member.dataDirectory, "postgresql.conf"), lines);
  const log = join(member.directory, "postgres.log");
  await member.program("pg_ctl", "start", "-D", member.dataDirectory, "-l", log, "-o", options);
}

export async function startEmptyServer(member: LoneMember): Promise<void> {
  await initdb(member);
  await startServer(member);
}

/** The database `shop` has the tables `t1` and so on, and the role `reports` exists. */
export async function startServerWithTables(member: LoneMember, count: number): Promise<void> {
  const kept = join(makeOwnedDirectory(KEPT_FIXTURES), `${testedPostgres().postgresVersion}-${count}-tables`);
  if (!existsSync(kept)) {
    await initdb(member);
    await startServer(member, "-c fsync=off");
    await member.sql("postgres", "create database shop strategy file_copy", "create role reports");
    await member.sql(
      "shop",
      `do $$ begin for n in 1..${count} loop
        execute format('create table t%s (id int, customer int, amount int, made date)', n);
        if n % 500 = 0 then commit; end if;
      end loop; end $$`,
      "update pg_class set relreplident = 'f' where relkind = 'r' and relnamespace = 'public'::regnamespace",
      "vacuum freeze analyze pg_class, pg_type, pg_attribute, pg_depend, pg_namespace",
    );
    await member.program("pg_ctl", "stop", "-D", member.dataDirectory);
    await member.program("pg_resetwal", member.dataDirectory);
    renameSync(member.dataDirectory, kept);
  }
  await member.run("cp", "-a", kept, member.dataDirectory);
  await startServer(member);
}

/**
 * The databases `tenant1` and so on are hard links to the files of one frozen database, which saves 7 MB for each. So nothing may be
 * written inside them.
 */
export async function startServerWithDatabases(member: LoneMember, count: number): Promise<void> {
  await startEmptyServer(member);
  await member.sql("postgres", "create database pattern strategy file_copy");
  await member.sql("pattern", "vacuum freeze", "checkpoint");
  const base = join(member.dataDirectory, "base");
  const pattern = join(
    base,
    await member.sql("postgres", "select oid from pg_database where datname = 'pattern'"),
  );
  const files = readdirSync(pattern);
  for (let tenant = 1; tenant <= count; tenant++) {
    const directory = makeOwnedDirectory(join(base, String(FIRST_TENANT_OID + tenant)));
    for (const file of files) linkSync(join(pattern, file), join(directory, file));
  }
  await member.sql(
    "postgres",
    `insert into pg_database select copy.* from pg_database as pattern, generate_series(1, ${count}) as n,
      json_populate_record(pattern, json_build_object('oid', ${FIRST_TENANT_OID} + n, 'datname', 'tenant' || n)) as copy
      where pattern.datname = 'pattern'`,
    "analyze pg_database",
  );
}

export async function startServerOnTimeline(member: LoneMember, timeline: number): Promise<void> {
  await initdb(member, timeline);
  const lines = numbered("", timeline - 1).map(
    (parent) => `${parent}\t1/${hex(Number(parent) * 0x10000)}\tno recovery target specified\n`,
  );
  writeFileSync(join(member.dataDirectory, "pg_wal", `${hex(timeline)}.history`), lines.join("\n"), {
    mode: 0o644,
  });
  await startServer(member);
}

/** Fills the archive with old segments, which consist of as much of a page header as names the server. @returns the newest. */
export async function addOldSegments(member: LoneMember, archive: string, count: number): Promise<string> {
  const system = BigInt(await member.sql("postgres", "select system_identifier from pg_control_system()"));
  const header = Buffer.alloc(32);
  header[endianness() === "LE" ? "writeBigInt64LE" : "writeBigInt64BE"](system, 24);
  const original = join(member.directory, "segment");
  for (let index = 0; index < count; index++) {
    if (index % LINKS_MAX === 0) {
      rmSync(original, { force: true });
      writeFileSync(original, header, { mode: 0o644 });
    }
    linkSync(original, join(archive, segmentName(1, FIRST_SEGMENT - count + index)));
  }
  return join(archive, segmentName(1, FIRST_SEGMENT - 1));
}
