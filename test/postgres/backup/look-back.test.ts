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

  async function search(sinceMs: number, untilMs = Number.MAX_SAFE_INTEGER, more = {}) {
    const { restoreCommand, backup } = base;
    const history = defined(base.history, "the request has a history");
    const search = {
      restoreCommand,
      history,
      oldestWal: backup.startWal,
      sinceMs,
      untilMs,
      minRows: 100,
      ...more,
    };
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
    const { toLsn, database } = defined(change, "the change was found");
    const { source, restoreCommand, backup } = base;
    const copy = {
      ...{ target: { kind: "lsn", value: toLsn } as const, source, restoreCommand },
      ...{
        history: defined(base.history, "the request has a history"),
        bytes: backup.bytes,
        forMs: WAIT_MS_MAX,
      },
      ...{ database, table: null, addresses: [] },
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
    m1.server.runAsOwner(["bash", "-c", `sudo() { shift 2; "$@"; }; ${pipe}`]);
  const pipeOf = (lines: readonly string[], script = "load.sh") =>
    defined(
      lines.find((line) => line.includes(`/${script} | `)),
      lines.join("\n"),
    );

  /** Opens the copy, runs its line as PostgreSQL's system user, and closes it. @returns what it printed. */
  async function bringBack(change: FoundChange | undefined): Promise<string> {
    const lines = await open(change);
    await using _open = { [Symbol.asyncDispose]: close };
    runPipe(pipeOf(lines));
    return lines.join("\n");
  }

  function sqlIn(database: string, text: string): string {
    const place = [
      "-h",
      m1.server.socketDirectory,
      "-p",
      `${m1.server.port}`,
      "-U",
      "postgres",
      "-d",
      database,
    ];
    const { stdout, stderr } = Bun.spawnSync([
      join(installation.binDirectory, "psql"),
      ...place,
      "-XAtqc",
      text,
    ]);
    return `${stdout}${stderr}`.trim();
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

  test("a search can be narrowed, and routine deletes displace no DROP", async () => {
    m1.sql(table("queue", 210), table("brief"), table("rare"));
    const sinceMs = now();
    m1.sql("DROP TABLE brief", "UPDATE rare SET note = 'y'");
    m1.sql("DO $$ BEGIN FOR n IN 1..210 LOOP DELETE FROM queue WHERE id = n; COMMIT; END LOOP; END $$");
    const found = async (more: object) =>
      (await search(sinceMs, undefined, { minRows: 1, ...more })).changes.map(summaryOf);
    expect(await found({})).toEqual([
      "drop",
      "update public.rare 300",
      ...Array(198).fill("delete public.queue 1"),
    ]);
    expect(await found({ table: "rare" })).toEqual(["drop", "update public.rare 300"]);
    expect(await found({ kind: "drop" })).toEqual(["drop"]);
  });

  test("a table without a key gets its rows once, also under a new name", async () => {
    const broken = `"a\nexit 9 #"`;
    m1.sql(`CREATE TABLE ${broken} AS SELECT n % 2 AS n FROM generate_series(1, 300) AS n`);
    const [found] = await changesBy(
      `DELETE FROM ${broken} WHERE n = 1`,
      `ALTER TABLE ${broken} RENAME TO aside`,
    );
    const pipe = pipeOf(await open(found));
    runPipe(pipe);
    expect(() => runPipe(pipe)).toThrow("back already");
    await close();
    expect(m1.sql("SELECT count(*), sum(n) FROM aside")).toBe("300|150");
  });

  test("a used sequence stops the load, and what is not brought back is named and offered to superusers", async () => {
    m1.sql(
      ...["people", "spare"].map((name) => table(name)),
      "DELETE FROM people WHERE id = 1; CREATE ROLE analyst IN ROLE pg_read_all_data",
      "CREATE TABLE bills (id int, person int REFERENCES spare ON DELETE SET NULL, memo text); INSERT INTO bills VALUES (1, 7, 'kept')",
    );
    const [found] = await changesBy(
      "TRUNCATE people RESTART IDENTITY; DELETE FROM spare; ALTER TABLE bills DROP memo; DROP INDEX IF EXISTS none",
      "INSERT INTO people (note) VALUES ('visitor')",
    );
    const lines = await open(found);
    expect(lines).toContain("  - the former values of 1 updated rows of public.bills");
    expect(lines).toContain("  - the column public.bills.memo");
    expect(() => runPipe(pipeOf(lines))).toThrow("public.people_id_seq was restarted");
    expect(m1.sql("SELECT (SELECT count(*) FROM people), (SELECT count(*) FROM spare)")).toBe("1|0");
    runPipe(pipeOf(lines, "side-tables.sh"));
    const [schema] = /guacamole_old_\w+/.exec(lines.join()) ?? [];
    expect(m1.sql(`TABLE ${schema}.bills`)).toBe("1|7|kept");
    expect(m1.sql(`SET ROLE analyst; SELECT count(*) FROM ${schema}.people`)).toBe("0");
    m1.sql("ALTER SEQUENCE people_id_seq RESTART WITH 1000");
    runPipe(pipeOf(lines));
    expect(m1.sql("SELECT count(*), nextval('people_id_seq') FROM people")).toBe("300|1000");
    await close();
  });

  test("only side tables are offered for rows that the copy does not see, or without a known transaction", async () => {
    m1.sql(table("passing"), table("later"));
    const [found] = await changesBy(
      "INSERT INTO passing (note) VALUES ('brief'); DELETE FROM passing",
      "DROP TABLE later",
    );
    const unseen = (await open(found)).join("\n");
    expect(unseen).toMatch(/rows of public.passing that the copy does not see.*side-tables.sh/s);
    expect(unseen).not.toContain("load.sh");
    await close();
    const unknown = await open(found, { table: "later" });
    expect(unknown.join()).toContain("The transaction is not known");
    runPipe(pipeOf(unknown));
    expect(m1.sql("SELECT count(*), nextval('later_id_seq') > 300 FROM later")).toBe("300|t");
    await close();
  });

  test("no code of a user runs as the superuser, and a dropped table has its own privileges", async () => {
    const trap = (
      name: string,
    ) => `CREATE TABLE ${name} (id int PRIMARY KEY CHECK (trap(id) > 0), kind checked, kinds checked[] DEFAULT '{1}',
        twice int GENERATED ALWAYS AS (id + trap(1)) STORED); CREATE INDEX ON ${name} ((id + trap(2)));
      INSERT INTO ${name} (id, kind) SELECT n, n FROM generate_series(1, 300) AS n`;
    m1.sql("CREATE ROLE mallory; CREATE ROLE former", "CREATE DATABASE trapped OWNER mallory");
    const setUp = `SET client_min_messages = error; SET ROLE mallory;
      CREATE FUNCTION escape() RETURNS int LANGUAGE plpgsql AS $$ BEGIN
        IF session_user = 'postgres' AND current_setting('session_replication_role') = 'replica' THEN
          BEGIN RESET ROLE; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
          BEGIN EXECUTE 'DECLARE held CURSOR WITH HOLD FOR SELECT public.escape()'; EXCEPTION WHEN OTHERS THEN NULL; END;
        END IF;
        IF (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN RAISE 'ran as a superuser'; END IF;
        RETURN 1; END $$;
      CREATE FUNCTION trap(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n * public.escape()';
      CREATE DOMAIN checked AS int CHECK (trap(VALUE) > 0); ${trap("gone")}; ${trap("thinned")};
      CREATE TABLE child (id int REFERENCES gone); CREATE VIEW seen AS SELECT id FROM gone; GRANT INSERT ON gone TO former;
      CREATE PUBLICATION feed FOR TABLE gone; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO former;
      RESET ROLE; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO former; SELECT lo_from_bytea(4711, 'large');
      REVOKE ALL ON SCHEMA public FROM PUBLIC; REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC;
      ALTER DATABASE trapped SET role = mallory; ALTER DATABASE trapped SET search_path = public, pg_catalog`;
    expect(sqlIn("trapped", setUp)).toBe("4711");
    const state = () =>
      sqlIn(
        "trapped",
        `SELECT (SELECT sum(twice) FROM gone), (SELECT count(*) FROM thinned), (SELECT count(*) FROM seen), relacl, relowner::regrole,
          (SELECT count(*) FROM pg_publication_rel), (SELECT count(*) FROM pg_constraint WHERE confrelid = pg_class.oid),
          has_schema_privilege('former', 'public', 'USAGE'), has_function_privilege('former', 'pg_sleep(float8)', 'EXECUTE'),
          (SELECT count(*) FROM pg_largeobject_metadata) FROM pg_class WHERE relname = 'gone'`,
      );
    const [before, sinceMs] = [state(), now()];
    expect(before).toStartWith("45450|300|300|");
    sqlIn("trapped", "DROP TABLE gone CASCADE; DELETE FROM thinned");
    await bringBack((await search(sinceMs)).changes[0]);
    expect(state()).toBe(before);

    await bringBack((await changesBy("DROP DATABASE trapped", "CREATE DATABASE trapped"))[0]);
    expect(state()).toBe(before);
    expect(m1.sql("SELECT count(*) FROM pg_database WHERE datname LIKE 'guacamole_empty_%'")).toBe("1");
    expect(m1.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'guacamole_owner_%'")).toBe("0");
  });

  test("an owner needs no privilege on what a superuser has attached to its table", async () => {
    m1.sql(`CREATE ROLE tenant; CREATE SCHEMA closed; ${table("closed.users")}; CREATE SEQUENCE loose;
      CREATE FUNCTION closed.watch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
      CREATE FUNCTION inner_check(int) RETURNS boolean LANGUAGE sql AS 'SELECT true';
      CREATE FUNCTION outer_check(int) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN inner_check($1); END';
      CREATE TABLE visits (id int PRIMARY KEY DEFAULT nextval('loose'), who int REFERENCES closed.users CHECK (outer_check(who)));
      CREATE TRIGGER watch BEFORE INSERT ON visits FOR EACH ROW EXECUTE FUNCTION closed.watch();
      INSERT INTO visits (who) SELECT id FROM closed.users; ALTER TABLE visits OWNER TO tenant`);
    for (const mistake of ["TRUNCATE visits", "DROP TABLE visits"]) {
      await bringBack((await changesBy(`${mistake}; ALTER SEQUENCE loose RESTART`))[0]);
      expect(m1.sql("SELECT count(*), nextval('loose') > 300 FROM visits")).toBe("300|t");
    }
    expect(m1.sql("SELECT has_schema_privilege('tenant', 'closed', 'USAGE')")).toBe("f");
  });

  test("a schema that has taken the name is used only if it is empty, and loses its grants", async () => {
    const [found] = await changesBy(
      "DROP SCHEMA closed CASCADE",
      "CREATE SCHEMA closed AUTHORIZATION tenant; GRANT ALL ON SCHEMA closed TO PUBLIC; CREATE TABLE closed.other ()",
    );
    const pipe = pipeOf(await open(found));
    expect(() => runPipe(pipe)).toThrow("is not empty");
    m1.sql("DROP TABLE closed.other");
    runPipe(pipe);
    await close();
    expect(
      m1.sql("SELECT count(*), has_schema_privilege('tenant', 'closed', 'USAGE') FROM closed.users"),
    ).toBe("300|f");
  });

  test("the tables of a dropped schema can come back one after another", async () => {
    m1.sql(`CREATE SCHEMA both_of; GRANT USAGE ON SCHEMA both_of TO tenant; ${table("both_of.a")}; ${table("both_of.b")};
      CREATE EXTENSION citext SCHEMA both_of; ALTER TABLE both_of.b ADD mail both_of.citext;
      CREATE EXTENSION fuzzystrmatch SCHEMA both_of; REVOKE EXECUTE ON FUNCTION both_of.soundex FROM PUBLIC`);
    const [found] = await changesBy("DROP SCHEMA both_of CASCADE");
    for (const name of ["both_of.a", "both_of.b"]) {
      const lines = await open(found, { table: name });
      expect(lines.filter((line) => line.startsWith("  - rows of both_of."))).toHaveLength(1);
      runPipe(pipeOf(lines));
      await close();
      expect(m1.sql(`SELECT count(*) FROM ${name}`)).toBe("300");
    }
    expect(m1.sql("SELECT has_function_privilege('tenant', 'both_of.soundex(text)', 'EXECUTE')")).toBe("f");
  });

  test("forced row security hides no row from a foreign key that comes back", async () => {
    m1.sql(`${table("upper_end")}; CREATE TABLE middle (id int PRIMARY KEY REFERENCES upper_end); INSERT INTO middle VALUES (1);
      CREATE TABLE lower_end (id int REFERENCES middle); ALTER TABLE middle OWNER TO tenant;
      ${["upper_end", "lower_end"].map((name) => `ALTER TABLE ${name} OWNER TO tenant, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;`).join("")}`);
    const [found] = await changesBy("DROP TABLE middle CASCADE", "INSERT INTO lower_end VALUES (2)");
    const pipe = pipeOf(await open(found));
    expect(() => runPipe(pipe)).toThrow("lower_end_id_fkey");
    m1.sql("DELETE FROM lower_end");
    runPipe(pipe);
    await close();
    expect(m1.sql("SELECT count(*) FROM pg_class WHERE relforcerowsecurity")).toBe("2");
  });

  test("a partition comes back with its triggers, and a later partition hides no orphan", async () => {
    m1.sql(`CREATE TABLE top (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF top DEFAULT;
      CREATE TABLE referring (id int REFERENCES top) PARTITION BY LIST (id); ALTER TABLE referring OWNER TO tenant;
      CREATE TRIGGER quiet BEFORE UPDATE ON top FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
      ALTER TABLE top ENABLE ALWAYS TRIGGER quiet`);
    const [found] = await changesBy(
      "DROP TABLE leaf CASCADE",
      `CREATE TABLE hidden PARTITION OF referring DEFAULT; INSERT INTO referring VALUES (9);
        ALTER TABLE hidden OWNER TO tenant, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`,
    );
    const pipe = pipeOf(await open(found));
    expect(() => runPipe(pipe)).toThrow("referring_id_fkey");
    m1.sql("DELETE FROM referring");
    runPipe(pipe);
    await close();
    expect(m1.sql("SELECT string_agg(tgenabled::text, '') FROM pg_trigger WHERE tgname = 'quiet'")).toBe(
      "AA",
    );
  });

  test("a table that comes back with the named one has its rows", async () => {
    m1.sql(table("elder"), "CREATE TABLE heir () INHERITS (elder); INSERT INTO heir (note) VALUES ('x')");
    runPipe(pipeOf(await open((await changesBy("DROP TABLE elder CASCADE"))[0], { table: "elder" })));
    await close();
    expect(m1.sql("SELECT count(*) FROM elder")).toBe("301");
  });

  test("what comes back is listed, and no table comes back without one of its policies", async () => {
    m1.sql(
      table("papers"),
      table("banned"),
      "CREATE POLICY strict ON papers AS RESTRICTIVE USING (NOT EXISTS (TABLE banned))",
    );
    const [found] = await changesBy("DROP TABLE papers, banned; DROP FUNCTION outer_check CASCADE");
    const lines = await open(found, { table: "papers" });
    expect(lines.join("\n")).toMatch(/policy strict on public.papers needs.*side-tables.sh/s);
    expect(lines.join("\n")).not.toContain("load.sh");
    await close();
    expect(await bringBack(found)).toMatch(
      /This comes back:.*function public.outer_check.*table public.papers/s,
    );
  });

  test("a line that would run a user's code as the superuser is a comment", async () => {
    m1.sql(`CREATE FUNCTION fits(int) RETURNS boolean LANGUAGE sql AS 'SELECT true'; ALTER FUNCTION fits OWNER TO tenant;
      ${table("guarded")}; ALTER TABLE guarded ADD CHECK (fits(id))`);
    const lines = await open((await changesBy("DELETE FROM guarded"))[0]);
    await close();
    expect(lines).toContain("  - function public.fits(integer)");
    expect(pipeOf(lines)).toStartWith("  #");
  });

  test("an incomplete database admits only superusers", async () => {
    m1.sql("CREATE DATABASE halfway CONNECTION LIMIT 7");
    const foreign = `CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER far FOREIGN DATA WRAPPER nothing; CREATE USER MAPPING FOR tenant SERVER far;
      CREATE FOREIGN TABLE remote (id int) SERVER far; ALTER TABLE remote OWNER TO tenant`;
    expect(sqlIn("halfway", foreign)).toBe("");
    const pipe = pipeOf(await open((await changesBy("DROP DATABASE halfway"))[0]));
    expect(() => runPipe(pipe.replace(" | ", " | sed '/^DROP SCHEMA/Q' | "))).toThrow();
    const [name, limit] = m1
      .sql("SELECT datname, datconnlimit FROM pg_database WHERE datname ~ '_restored_'")
      .split("|");
    expect(limit).toBe("0");
    m1.sql(`DROP DATABASE ${name}`);
    runPipe(pipe);
    await close();
    expect(m1.sql("SELECT datconnlimit FROM pg_database WHERE datname = 'halfway'")).toBe("7");
    expect(sqlIn("halfway", "SELECT count(*) FROM pg_user_mapping, pg_foreign_table")).toBe("1");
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
    const pipe = pipeOf(await open((await changesBy("DROP TABLE halved"))[0]));
    expect(() => runPipe(pipe.replace(" | ", " | sed '/^150\\t/Q' | "))).toThrow();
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
