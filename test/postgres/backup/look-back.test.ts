/** A search finds mistakes in the WAL of a real server, and a temporary copy has the data from just before them, and does no harm. */
import { beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type {
  FoundChange,
  SearchOrCopyReport,
  TemporaryCopyRequest,
} from "../../../src/cluster/backup/search-or-copy.ts";
import { flipBit, RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../../support/until.ts";

/** Its values lie in a TOAST table, in several pieces each. */
const LONG = "(SELECT string_agg(md5(n || '-' || i), '') FROM generate_series(1, 200) AS i)";
const table = (name: string, rows = 300) =>
  `CREATE TABLE ${name} (id serial PRIMARY KEY, note text); INSERT INTO ${name} (note) SELECT 'x' FROM generate_series(1, ${rows})`;

const summaryOf = ({ kind, isUncertain, tables, rows }: FoundChange) =>
  [`${kind}${isUncertain ? "?" : ""}`, ...tables, rows ?? []].flat().join(" ");

describe.each([...postgresMajors()])("looking back on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup");
  const now = () => Math.ceil(Number(m1.sql("SELECT extract(epoch FROM clock_timestamp()) * 1000")));
  const leftOver = () => readdirSync(m1.place(".")).filter((name) => /\.guacamole-/.test(name));
  let base: Awaited<ReturnType<RehearsedServer["request"]>>;

  beforeAll(async () => {
    base = await m1.request();
  });

  function untilReport(...phases: readonly string[]): Promise<SearchOrCopyReport> {
    return until(`the phase is ${phases.join(" or ")}`, async () => {
      const answer = await m1.server.respond({ kind: "describe-look-back" });
      const report = answer.ok && "report" in answer ? answer.report : null;
      return report !== null && [...phases, "failed"].includes(report.phase) ? report : null;
    });
  }

  async function search(sinceMs: number, untilMs = Number.MAX_SAFE_INTEGER) {
    const { restoreCommand, backup } = base;
    const history = defined(base.history, "the request has a history");
    const search = { restoreCommand, history, oldestWal: backup.startWal, sinceMs, untilMs, minRows: 100 };
    await m1.server.ask({ kind: "begin-look-back", operationId: crypto.randomUUID(), search });
    const { found, message } = await untilReport("succeeded");
    expect(leftOver()).toEqual([]);
    return defined(found, message);
  }

  /** What a search finds of these statements, each of which is a transaction. */
  async function changesBy(...statements: readonly string[]): Promise<readonly FoundChange[]> {
    const sinceMs = now();
    m1.sql(...statements);
    const { changes, notes } = await search(sinceMs);
    expect(notes).toEqual([]);
    return changes;
  }

  async function begin(
    change: FoundChange | undefined,
    more: Partial<TemporaryCopyRequest> = {},
    directory?: string,
  ): Promise<SearchOrCopyReport> {
    const { toLsn, database, relations } = defined(change, "the change was found");
    const { source, restoreCommand, backup } = base;
    const copy = {
      ...{ target: { kind: "lsn", value: toLsn } as const, source, restoreCommand },
      ...{
        history: defined(base.history, "the request has a history"),
        bytes: backup.bytes,
        forMs: WAIT_MS_MAX,
      },
      ...{ database, table: relations.join() || null, addresses: [] },
    };
    await m1.server.ask({
      kind: "begin-look-back",
      operationId: crypto.randomUUID(),
      copy: { ...copy, ...more },
      ...(directory && { place: { directory, member: "m1" } }),
    });
    return untilReport("open", "succeeded");
  }

  async function open(
    change: FoundChange | undefined,
    more: Partial<TemporaryCopyRequest> = {},
  ): Promise<readonly string[]> {
    const { instructions, message } = await begin(change, more);
    return defined(instructions, message);
  }

  const socket = () => join(m1.server.paths.stateDirectory, "copy", ".s.PGSQL.5432");

  function inCopy(query: string, login = "user=postgres dbname=postgres"): string {
    const place = `host=${dirname(socket())} port=5432 ${login}`;
    const { stdout, stderr } = Bun.spawnSync([
      join(installation.binDirectory, "psql"),
      "-XAtwc",
      query,
      place,
    ]);
    return `${stdout}${stderr}`.trim();
  }

  async function close(): Promise<void> {
    expect(await m1.server.respond({ kind: "close-look-back" })).toMatchObject({
      report: { phase: "succeeded" },
    });
    expect(leftOver()).toEqual([]);
  }

  const runPipe = (pipe: string) =>
    m1.server.runAsOwner(["bash", "-c", `set -o pipefail; sudo() { shift 2; "$@"; }; ${pipe}`]);

  /** Opens the copy, runs the pipes that it prints as PostgreSQL's system user, and closes it. */
  async function bringBack(change: FoundChange | undefined): Promise<void> {
    const pipes = (await open(change)).filter((line) => line.includes(" | "));
    expect(pipes).not.toEqual([]);
    for (const pipe of pipes) runPipe(pipe);
    await close();
  }

  test("only rows that a commit has deleted or updated count, with subtransactions and partitions", async () => {
    m1.sql(
      ...["kept", "saved", "changed"].map((name) => table(name)),
      `CREATE TABLE wide AS SELECT n, ${LONG} AS note FROM generate_series(1, 60) AS n`,
      "CREATE TABLE parted (id int) PARTITION BY LIST ((id % 2))",
      "CREATE TABLE even PARTITION OF parted FOR VALUES IN (0); CREATE TABLE odd PARTITION OF parted FOR VALUES IN (1)",
      "INSERT INTO parted SELECT generate_series(1, 120)",
    );
    const changes = await changesBy(
      "BEGIN; DELETE FROM kept; ROLLBACK",
      "BEGIN; DELETE FROM kept; PREPARE TRANSACTION 'undone'",
      "ROLLBACK PREPARED 'undone'",
      "DELETE FROM wide",
      "BEGIN; SAVEPOINT a; DELETE FROM kept; ROLLBACK TO a; DELETE FROM saved WHERE id <= 70; SAVEPOINT b; DELETE FROM saved; COMMIT",
      "UPDATE changed SET note = 'y'",
      "UPDATE parted SET id = id + 1",
      "DELETE FROM parted",
    );
    expect(changes.map(summaryOf)).toEqual([
      "delete public.saved 300",
      "update public.changed 300",
      "update public.even public.odd 120",
      "delete public.even public.odd 120",
    ]);
  });

  test("maintenance is not listed, or is uncertain", async () => {
    m1.sql(table("tidy"), table("altered"), "CREATE INDEX spare ON tidy (note)");
    const changes = await changesBy(
      "DROP INDEX spare",
      "REINDEX TABLE tidy",
      "CREATE TEMPORARY TABLE brief AS SELECT generate_series(1, 500); DELETE FROM brief; TRUNCATE brief; DROP TABLE brief",
      "VACUUM FULL tidy",
      "CLUSTER tidy USING tidy_pkey",
      "ALTER TABLE tidy SET TABLESPACE fast",
      "ALTER TABLE altered ALTER id TYPE bigint",
    );
    expect(changes.map(summaryOf)).toEqual([
      "rewrite? public.tidy",
      "rewrite? public.tidy",
      "drop?",
      "rewrite? public.altered",
    ]);
  });

  test("the printed commands undo a TRUNCATE and a DROP whose WAL is not archived, and keep later rows", async () => {
    const odd = `"Gone, it's $(x) *"`;
    m1.sql(table("emptied"), table(odd));
    const changes = await changesBy(
      "BEGIN; ALTER TABLE kept ADD more int; TRUNCATE emptied; PREPARE TRANSACTION 'late'",
      "COMMIT PREPARED 'late'",
      `INSERT INTO ${odd} (note) VALUES ('last')`,
      `DROP TABLE ${odd}`,
      "INSERT INTO emptied (note) VALUES ('later')",
    );
    expect(changes.map(summaryOf)).toEqual(["truncate public.emptied", "drop"]);
    for (const each of changes) await bringBack(each);
    m1.sql("INSERT INTO emptied (note) VALUES ('the sequence goes on')");
    expect(m1.sql(`SELECT (SELECT count(*) FROM emptied), (SELECT count(*) FROM ${odd})`)).toBe("302|301");
  });

  test("they undo a DELETE of some rows, and a DROP DATABASE", async () => {
    m1.sql(table("thinned"), 'CREATE DATABASE "a=b c"');
    const changes = await changesBy("DELETE FROM thinned WHERE id > 100", 'DROP DATABASE "a=b c"');
    expect(changes.map(summaryOf)).toEqual(["delete public.thinned 200", "drop-database"]);
    for (const each of changes) await bringBack(each);
    expect(m1.sql("SELECT count(*) FROM thinned")).toBe("300");
    expect(m1.sql("SELECT datconnlimit FROM pg_database WHERE datname = 'a=b c'")).toBe("-1");
  });

  test("they double no row, fire no trigger, and put nothing into another column or table", async () => {
    m1.sql(
      ...["parent", "shifted", "moved", "watched"].map((name) => table(name)),
      "CREATE TABLE child (id int REFERENCES parent ON DELETE CASCADE, code int UNIQUE); INSERT INTO child SELECT id FROM parent",
      "ALTER TABLE shifted ADD more text DEFAULT 'y'",
      "CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.note = now(); RETURN NEW; END'",
      "CREATE TRIGGER stamp BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION stamp()",
    );
    const [found] = await changesBy(
      "DELETE FROM parent WHERE id > 100; DELETE FROM shifted; DELETE FROM moved; DELETE FROM watched",
      "ALTER TABLE moved RENAME TO aside; CREATE TABLE moved (id int PRIMARY KEY, note text)",
      "ALTER TABLE shifted DROP note, ADD note text",
    );
    await bringBack(found);
    const counts = ["parent", "child", "moved", "watched", "shifted WHERE note = 'x' AND more = 'y'"];
    expect(m1.sql(`SELECT ${counts.map((each) => `(SELECT count(*) FROM ${each})`)}`)).toBe("300|100|0|0|0");
  });

  test("they load nothing past a new key, a changed column, a partition's trigger, a rule or a line break", async () => {
    const broken = `"a\nexit 9 #"`;
    m1.sql(
      ...["swapped", "retyped", "replaced", "ruled"].map((name) => table(name)),
      `CREATE TABLE rekeyed AS SELECT generate_series(1, 300) AS n; CREATE TABLE ${broken} AS TABLE rekeyed`,
      "CREATE TABLE whole (id int PRIMARY KEY, note text) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF whole DEFAULT",
      "INSERT INTO whole TABLE ruled; CREATE TRIGGER stamp BEFORE INSERT ON whole FOR EACH ROW EXECUTE FUNCTION stamp()",
      "CREATE RULE noted AS ON INSERT TO ruled DO ALSO NOTIFY noted",
    );
    const names = ["swapped", "retyped", "replaced", "ruled", "part", "rekeyed", broken];
    const numbers = m1.sql(`SELECT concat_ws(',', ${names.map((name) => `'${name}'::regclass::oid`)})`);
    const [found] = await changesBy(
      `${names.map((name) => `DELETE FROM ${name};`).join("")} INSERT INTO rekeyed VALUES (1)`,
      "ALTER TABLE rekeyed ADD id serial PRIMARY KEY",
      "ALTER TABLE swapped RENAME note TO former; ALTER TABLE swapped ADD note text",
      "ALTER TABLE retyped ALTER id TYPE bigint USING id * 100",
      "DROP TABLE replaced; CREATE TABLE replaced (id int PRIMARY KEY, note text)",
    );
    const commands = (await open(found, { table: numbers })).slice(2).filter((line) => line.startsWith(" "));
    expect(commands).toHaveLength(3);
    for (const command of commands) runPipe(command);
    await close();
    expect(m1.sql(`SELECT ${names.map((each) => `(SELECT count(*) FROM ${each})`)}`)).toBe("0|0|0|0|0|1|0");
  });

  test("they do not set back a sequence that was moved ahead and not used since", async () => {
    m1.sql(table("ahead"));
    await bringBack((await changesBy("DELETE FROM ahead", "SELECT setval('ahead_id_seq', 5000, false)"))[0]);
    expect(m1.sql("SELECT count(*), nextval('ahead_id_seq') >= 5000 FROM ahead")).toBe("300|t");
  });

  test("they move a sequence that was restarted past the old rows", async () => {
    m1.sql(table("restarted"));
    await bringBack((await changesBy("TRUNCATE restarted RESTART IDENTITY"))[0]);
    m1.sql("INSERT INTO restarted (note) VALUES ('later')");
    expect(m1.sql("SELECT count(*) FROM restarted")).toBe("301");
  });

  test("they load nothing of a dump that breaks off", async () => {
    m1.sql(table("halved"));
    const pipe = defined((await open((await changesBy("DROP TABLE halved"))[0])).at(-1), "there is a pipe");
    expect(() => runPipe(pipe.replace(" && ", " | sed '/^150\\t/Q1' && "))).toThrow();
    expect(m1.sql("SELECT to_regclass('halved') IS NULL")).toBe("t");
    runPipe(pipe);
    expect(m1.sql("SELECT count(*) FROM halved")).toBe("300");
    await close();
  });

  let change: FoundChange | undefined;

  test("a copy archives nothing, runs no worker, lets no old login in, and cannot be adopted", async () => {
    m1.sql(
      table("last"),
      "CREATE ROLE app LOGIN PASSWORD 'old'",
      "CREATE SUBSCRIPTION feed CONNECTION 'host=/nowhere' PUBLICATION all_rows WITH (connect = false)",
      "UPDATE pg_subscription SET subenabled = true",
    );
    [change] = await changesBy("DELETE FROM last");
    m1.sql("UPDATE pg_subscription SET subenabled = false");
    await m1.archive("SELECT");
    const stored = m1.stored();
    // A mistyped name does not cost the copy.
    expect((await open(change, { table: "lats" })).at(-1)).toContain("lats");
    const settings = ["archive_mode", "listen_addresses", "max_worker_processes", "primary_conninfo"];
    expect(inCopy(`SELECT ${settings.map((name) => `current_setting('${name}')`).join()}`)).toBe("off||0|");
    expect(inCopy("SELECT subenabled FROM pg_subscription")).toBe("f");
    expect(inCopy("SELECT 1", "user=app password=old dbname=postgres")).toContain("pg_hba.conf");
    expect(inCopy("DELETE FROM last")).toContain("read-only");
    expect(inCopy("SELECT pg_switch_wal() IS NOT NULL")).toBe("t");
    for (const path of [dirname(socket()), socket()]) expect(statSync(path).mode & 0o077).toBe(0);
    expect(await m1.server.restore({ kind: "describe-restore" })).toBeNull();
    expect(m1.sql("SELECT count(*) FROM last")).toBe("0");
    await close();
    expect(m1.stored()).toEqual(stored);
    expect(readdirSync(m1.place("fast"))).toHaveLength(1);
  });

  test("a copy is removed at its time limit, is refused without room, and does not outlast a killed supervisor", async () => {
    await begin(change, { forMs: 1 });
    expect((await untilReport("succeeded")).phase).toBe("succeeded");
    expect(await begin(change, { bytes: 2 ** 50 })).toMatchObject({ phase: "failed" });
    expect(leftOver()).toEqual([]);
    await open(change);
    const [pid] = readFileSync(`${socket()}.lock`, "utf8").split("\n");
    await m1.server.endSupervisor("SIGKILL");
    await m1.server.supervise();
    expect(await untilReport()).not.toHaveProperty("instructions");
    expect([leftOver(), existsSync(`/proc/${pid}/cwd`)]).toEqual([[], false]);
    expect(m1.sql("SELECT 1")).toBe("1");
    await close();
  });

  test("a copy whose disk was not mounted when the supervisor started is still removed by its closing", async () => {
    const [directory, hidden] = [m1.place("spare"), m1.place("unmounted")];
    m1.server.runAsOwner(["mkdir", directory]);
    expect((await begin(change, {}, directory)).phase).toBe("open");
    const [pid] = readFileSync(`${socket()}.lock`, "utf8").split("\n");
    await m1.server.endSupervisor("SIGKILL");
    await untilTrue("the copy has stopped", () => !existsSync(`/proc/${pid}/cwd`));
    renameSync(directory, hidden);
    await m1.server.supervise();
    await untilReport();
    renameSync(hidden, directory);
    expect(readdirSync(directory)).toHaveLength(1);
    await close();
    expect(readdirSync(directory)).toEqual([]);
  });

  test("a failure's message has neither a command's output nor the names in the instructions", async () => {
    const { stateDirectory } = m1.server.paths;
    const source = { kind: "command", value: "echo key=hunter2 >&2; false %p" } as const;
    const [{ message }, logFile] = [
      await begin(change, { source }),
      join(stateDirectory, "copy", "copy.log"),
    ];
    expect(message).toContain(logFile);
    expect(message).not.toContain("hunter2");
    expect(readFileSync(logFile, "utf8")).toContain("hunter2");

    await open(change);
    process.kill(JSON.parse(readFileSync(join(stateDirectory, "copy-program.json"), "utf8")).pid, "SIGKILL");
    expect((await untilReport()).message).not.toContain("public.last");
    expect(leftOver()).toEqual([]);
  });

  test("records that span segments count once, and WAL that is missing or damaged is named", async () => {
    m1.sql(table("big", 150_000), table("small"));
    const sinceMs = now();
    const lost = await m1.archive("SELECT pg_logical_emit_message(true, 'lost', '')");
    const damaged = await m1.archive("SELECT pg_logical_emit_message(true, 'damaged', repeat('x', 50000))");
    m1.sql(
      "BEGIN; UPDATE big SET note = repeat('y', 100); SELECT pg_logical_emit_message(true, 'long', repeat('x', 36000000)); DELETE FROM small; COMMIT",
    );
    await m1.archive("SELECT");
    const expected = ["delete public.small 300", "update public.big 150000"];
    const whole = await search(sinceMs);
    expect([whole.changes.map(summaryOf), whole.notes]).toEqual([expected, []]);

    expect((await search(sinceMs, sinceMs + 1)).changes).toEqual([]);

    flipBit(join(m1.place("archive"), damaged), 20_000);
    const broken = await search(sinceMs);
    expect([broken.changes.map(summaryOf), broken.notes]).toEqual([
      expected,
      [expect.stringContaining(damaged)],
    ]);

    const blank = join(m1.place("archive"), lost);
    writeFileSync(blank, Buffer.alloc(statSync(blank).size));
    expect((await search(sinceMs)).notes.join()).toContain(lost);

    renameSync(join(m1.place("archive"), lost), m1.place(lost));
    rmSync(join(m1.server.paths.dataDirectory, "pg_wal", lost), { force: true });
    const { changes, notes } = await search(sinceMs);
    expect([changes.map(summaryOf), notes.join()]).toEqual([expected, expect.stringContaining(lost)]);
  });
});
