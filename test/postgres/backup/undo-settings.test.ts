/** An undo computes generated columns and index entries as the application did, or offers only side tables. */
import { afterEach, describe, expect, test } from "bun:test";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { undoOn } from "../../support/backup/undo.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const SET_UP = `CREATE ROLE tenant; CREATE ROLE neighbour; GRANT CREATE ON SCHEMA public TO tenant, neighbour;
  CREATE SCHEMA lib; CREATE EXTENSION citext SCHEMA lib; GRANT USAGE, CREATE ON SCHEMA lib TO tenant`;

/** Returns the statement that creates the function `f`, which claims to be immutable whatever it reads. */
const wrapper = (body: string, options = "") =>
  `CREATE OR REPLACE FUNCTION public.f(text) RETURNS text IMMUTABLE ${options} LANGUAGE plpgsql AS $$ BEGIN RETURN ${body}; END $$`;
const WITH_REGION = wrapper("$1 || coalesce(nullif(current_setting('app.region', true), ''), 'us')");
const ROWS = "INSERT INTO t (id, v) SELECT n, 'v' || n FROM generate_series(1, 20) AS n";
const TABLE = "CREATE TABLE t (id int PRIMARY KEY, v text)";
const GENERATED = "ALTER TABLE t ADD g text GENERATED ALWAYS AS (f(v)) STORED";
const INDEX = "CREATE INDEX ON t (f(v))";
const OTHER_VALUES = "a generated column of public.t would get other values";
const MISTAKES = ["DELETE FROM t", "DROP TABLE t"];

describe.each([...postgresMajors()])("the settings of an undo on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup", { datestyle: "ISO, DMY" });
  const { client, dump, openAfter, expectUndone } = undoOn(m1, installation, SET_UP);
  const asTenant = (...statements: readonly string[]) => m1.sql(["SET ROLE tenant", ...statements].join(";"));

  afterEach(() => {
    m1.sql(
      "ALTER DATABASE postgres RESET ALL; ALTER ROLE tenant RESET ALL; ALTER ROLE tenant IN DATABASE postgres RESET ALL",
      "ALTER ROLE postgres RESET timezone",
      "DROP TABLE IF EXISTS t, other, words; DROP FUNCTION IF EXISTS f, guarded, lib.norm, public.norm",
    );
  });

  async function expectRefused(mistake: string, reason: RegExp): Promise<void> {
    await using copy = await openAfter(mistake);
    expect(copy.text).toMatch(new RegExp(`cannot be undone exactly: .*${reason.source}`));
    expect(copy.text).not.toContain("load.sh");
    expect(copy.run("side-tables.sh")).toStartWith("20 old rows");
  }

  async function expectLoadFails(reason: string, ...statements: readonly string[]): Promise<void> {
    await using copy = await openAfter(...statements);
    const before = dump();
    expect(copy.run()).toContain(reason);
    expect(dump()).toBe(before);
    expect(copy.run("side-tables.sh")).toEndWith("exit 0");
  }

  test("the settings of the database, the role, and the role in the database count, in that order", async () => {
    m1.sql(`ALTER DATABASE postgres SET datestyle = 'German, DMY'; ALTER DATABASE postgres SET timezone = 'America/Lima';
      ALTER ROLE tenant SET timezone = 'Asia/Tokyo'; ALTER ROLE tenant SET app.region = 'us'; ALTER ROLE tenant SET bytea_output = escape;
      ALTER ROLE tenant IN DATABASE postgres SET app.region = 'it''s eu'`);
    const session =
      "SET timezone = 'Asia/Tokyo'; SET app.region = 'it''s eu'; SET bytea_output = escape; SET enable_seqscan = off";
    asTenant(
      session,
      wrapper(
        "concat(to_char('03/04/2027'::date, 'MM '), '2027-04-02 20:00Z'::timestamptz::date, ' ', current_setting('app.region'))",
      ),
      `${TABLE}; ${GENERATED}; ALTER TABLE t ADD b bytea DEFAULT 'ab'; CREATE INDEX ON t (f(v)); CREATE INDEX ON t ((b::text))`,
      `CREATE INDEX ON t (id) WHERE f(v) LIKE '04%' AND id > 5; ${ROWS}`,
    );
    for (const mistake of MISTAKES) {
      await expectUndone(`${session}; ${mistake}`);
      const counts = [
        "g = '04 03.04.2027 it''s eu'",
        "f(v) = '04 03.04.2027 it''s eu'",
        "b::text = 'ab'",
        "f(v) LIKE '04%' AND id > 5",
      ].map((condition) => `(SELECT count(*) FROM t WHERE ${condition})`);
      expect(asTenant(session, `SELECT ${counts}`)).toBe("20|20|20|15");
    }
  });

  test("the server's settings count, and those of the superuser who runs the load do not", async () => {
    const body = "concat('03/04/2027'::date, ' ', '2027-04-02 20:00Z'::timestamptz)";
    asTenant("SET datestyle = 'ISO, DMY'", wrapper(body), TABLE, GENERATED, ROWS);
    m1.sql("ALTER ROLE postgres SET timezone = 'Pacific/Chatham'");
    await expectUndone(...MISTAKES);
    expect(m1.sql("SELECT DISTINCT left(g, 10) FROM t")).toBe("2027-04-03");
  });

  test("no setting gives the owner privileges, or changes the values on their way", async () => {
    const settings = [
      ...["role = postgres", "lo_compat_privileges = on", "session_replication_role = origin"],
      ...["array_nulls = off", "xmloption = document", "standard_conforming_strings = off"],
      ...["intervalstyle = sql_standard", "datestyle = 'SQL, DMY'", "extra_float_digits = -10"],
      ...["default_transaction_read_only = on", "guacamole.lists_conflicts = on"],
      ...["plpgsql.variable_conflict = use_column", "default_text_search_config = 'public.gone'"],
    ];
    m1.sql(settings.map((each) => `ALTER ROLE tenant SET ${each}`).join(";"));
    asTenant(
      wrapper(
        "concat(current_setting('lo_compat_privileges'), (SELECT rolsuper FROM pg_roles WHERE rolname = current_user))",
      ),
      `${TABLE}; ${GENERATED}; ALTER TABLE t ADD tags text[] DEFAULT '{NULL,a\\\\b}', ADD page xml DEFAULT 'a<b/>', ADD ratio float8 DEFAULT 1 / 3::float8,
        ADD span interval DEFAULT '-1 day +2 hours', ADD day date DEFAULT '0003-04-05', ADD at timestamptz DEFAULT '2027-04-03 01:02Z'; ${ROWS}`,
    );
    await expectUndone(...MISTAKES);
    expect(m1.sql("SELECT DISTINCT g FROM t")).toBe("offf");
  });

  test.each([
    ["an index", "CREATE INDEX i ON t (f(v))", /the index i of public.t would get other values/],
    ["a predicate that admits more", "CREATE INDEX i ON t (id) WHERE f(v) LIKE '%us'", /index i .* other/],
    ["one that admits fewer", "CREATE INDEX i ON t (id) WHERE id < 9 OR f(v) LIKE '%eu'", /index i .* other/],
    ["one that admits none", "CREATE INDEX i ON t (id) WHERE f('') = 'eu'", /index i .* other/],
    ["a hash index", "CREATE INDEX i ON t USING hash (f(v))", /calls public.f\(text\), .* not a B-tree/],
  ])("a setting that only the application's session had is noticed in %s", async (_, part, reason) => {
    asTenant("SET app.region = 'eu'", WITH_REGION, TABLE, part, ROWS);
    await expectRefused("DELETE FROM t", reason);
    asTenant("SET app.region = 'eu'", ROWS);
    await expectRefused("DROP TABLE t", reason);
  });

  test.each(MISTAKES)("the load notices such a setting in a generated column after %s", async (mistake) => {
    asTenant("SET app.region = 'eu'", WITH_REGION, TABLE, GENERATED, ROWS);
    await expectLoadFails(OTHER_VALUES, mistake);
  });

  test("a setting that a built-in function reads is noticed, and one without which a function fails", async () => {
    asTenant("SET bytea_output = escape", TABLE, "CREATE INDEX i ON t ((v::bytea::text))", ROWS);
    await expectRefused("DROP TABLE t", /index i .* other values/);
    asTenant("SET app.region = 'eu'", wrapper("current_setting('app.region')"), TABLE, INDEX, ROWS);
    await expectRefused("DROP TABLE t", /cannot be checked .*app.region/);
  });

  test.each([
    ["a function of the same name", "norm($1)", ""],
    ["a built-in operator", "$1::lib.citext = upper($1)::lib.citext", ""],
    ["a SECURITY DEFINER function", "$1::lib.citext = upper($1)::lib.citext", "SECURITY DEFINER"],
  ])("the application's search path is noticed in %s", async (_, body, options) => {
    const norm = (schema: string, folding: string) =>
      `CREATE FUNCTION ${schema}.norm(text) RETURNS text IMMUTABLE RETURN ${folding}($1)`;
    const [path, table] = ["SET search_path = lib, public", TABLE.replace(" t ", " public.t ")];
    asTenant(norm("lib", "upper"), norm("public", "lower"), wrapper(body, options));
    asTenant(path, table, "CREATE INDEX i ON t (f(v))", ROWS);
    await expectRefused("DELETE FROM t", /index i .* other values/);
    m1.sql(`ALTER ROLE tenant ${path}`);
    asTenant(path, ROWS);
    await expectUndone("DELETE FROM t");
    // A SECURITY DEFINER function gets no path while its index is built.
    if (options !== "") return expectRefused("DROP TABLE t", /index i .* other values/);
    await expectUndone("DROP TABLE t");
  });

  test("ordinary schemas come back", async () => {
    m1.sql(
      "CREATE SCHEMA closed; CREATE EXTENSION ltree SCHEMA closed; CREATE EXTENSION amcheck SCHEMA closed",
    );
    m1.sql(`${TABLE}; ALTER TABLE t ADD deleted_at timestamptz, ADD place closed.ltree DEFAULT 'a', ADD state varchar DEFAULT 'new',
        ADD words tsvector GENERATED ALWAYS AS (to_tsvector('english', v)) STORED, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY, OWNER TO tenant;
      ${wrapper("upper($1)")}; CREATE UNIQUE INDEX ON t (lower(v)) WHERE deleted_at IS NULL; CREATE INDEX ON t USING gin (to_tsvector('english', v));
      CREATE INDEX ON t USING brin (id) WHERE deleted_at IS NULL; CREATE INDEX ON t (id) WHERE closed.nlevel(place) = 1;
      CREATE INDEX ON t (f(v)) WHERE id > 3; ${ROWS}; UPDATE t SET deleted_at = now() WHERE id > 15; DELETE FROM t WHERE id = 7`);
    await expectUndone("DELETE FROM t WHERE id > 10", "TRUNCATE t", "DROP TABLE t");
  });

  test("the load keeps the settings that were checked, and refuses what has changed since", async () => {
    m1.sql("ALTER ROLE tenant SET app.region = 'eu'");
    asTenant("SET app.region = 'eu'", WITH_REGION, TABLE, GENERATED, INDEX, ROWS);
    await using copy = await openAfter("DELETE FROM t", "ALTER ROLE tenant SET app.region = 'asia'");
    for (const [change, reverse, premise] of [
      ["CREATE INDEX i ON t (f(v))", "DROP INDEX i", "public.f(text) in the index i"],
      [wrapper("$1 || 'eu'"), WITH_REGION, "public.f(text) in the index t_f_idx"],
      ["ALTER ROLE tenant SET search_path = lib", "ALTER ROLE tenant RESET search_path", "the search path"],
      ["ALTER DATABASE postgres SET app.x = 1", "ALTER DATABASE postgres RESET ALL", "the setting app.x=1"],
    ] as const) {
      m1.sql(change);
      expect(copy.run()).toContain(`since the time of the copy: ${premise}\n`);
      m1.sql(reverse);
    }
    expect(copy.run()).toStartWith("20 rows are back");
    expect(m1.sql("SELECT count(*) FROM t WHERE g = v || 'eu'")).toBe("20");
  });

  test("a generated column notices that a function behind its own was replaced", async () => {
    const norm = (body: string) =>
      `CREATE OR REPLACE FUNCTION public.norm(text) RETURNS text IMMUTABLE RETURN ${body}`;
    asTenant(norm("upper($1)"), wrapper("public.norm($1)"), TABLE, GENERATED, ROWS);
    await expectLoadFails(OTHER_VALUES, "DELETE FROM t", norm("lower($1)"));
  });

  /** Returns the statements after which `f` reads a table. The load fills tables in the order of their names. */
  const lookingUp = (table: string) =>
    `CREATE TABLE ${table} AS SELECT 'v' || n AS v, 'found' AS word FROM generate_series(1, 20) AS n;
      ${wrapper(`(SELECT word FROM public.${table} WHERE v = $1)`)}`;

  test.each([
    ["a generated column", GENERATED, OTHER_VALUES],
    ["an index", INDEX, "a function has read public.words before its rows were back"],
    ["a predicate", "CREATE INDEX ON t (id) WHERE f(v) = 'found'", "has read public.words before"],
  ])("%s may read a table that is full, but not one that is filled later", async (_, part, reason) => {
    asTenant(lookingUp("other"), TABLE, part, ROWS);
    await expectUndone("TRUNCATE t, other");
    expect(m1.sql("SET enable_seqscan = off; SELECT count(*) FROM t WHERE f(v) = 'found'")).toBe("20");
    asTenant(lookingUp("words"), "CREATE INDEX ON words (v)");
    await expectLoadFails(reason, "DELETE FROM t; DELETE FROM words");
  });

  test("an index's constant may not be computed early, for a function of a table that is filled before", async () => {
    asTenant(
      "CREATE TABLE words AS SELECT 7 AS org",
      "CREATE FUNCTION public.org() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT org FROM public.words'",
      TABLE,
      "CREATE INDEX ON t ((id * 0 + public.org()))",
      ROWS,
      "CREATE FUNCTION public.known(int) RETURNS boolean STABLE LANGUAGE sql AS 'SELECT NOT EXISTS (SELECT FROM public.t WHERE id = -$1)'",
      "CREATE TABLE a (id int CHECK (public.known(id))); INSERT INTO a VALUES (1)",
    );
    await expectLoadFails("public.words before its rows were back", "TRUNCATE a, t, words");
  });

  test("an index may not read its own table, even through an exclusion constraint's index", async () => {
    const table = "CREATE TABLE t (id int, v text, EXCLUDE USING hash (v WITH =))";
    asTenant(wrapper("upper($1)"), table, ROWS, INDEX);
    await expectUndone("DELETE FROM t");
    asTenant(wrapper("(SELECT upper(v) FROM public.t WHERE v = $1)", "SET enable_seqscan = off"));
    await expectLoadFails("has read public.t before", "DELETE FROM t");
  });

  test("an index may not read a dropped partition, which is attached only later", async () => {
    asTenant(
      "CREATE TABLE words (v text) PARTITION BY LIST (v); CREATE TABLE other PARTITION OF words DEFAULT",
      "INSERT INTO words VALUES ('found')",
      wrapper("(SELECT v FROM public.words)"),
      `${TABLE}; ${INDEX}; ${ROWS}`,
    );
    await using copy = await openAfter("DROP TABLE t, words");
    expect(copy.text).toMatch(/cannot be undone exactly: the index t_f_idx .* reads a dropped partition/);
    expect(copy.text).not.toContain("load.sh");
  });

  test("the constructor of a user's range type is not taken for a user's function", async () => {
    asTenant(
      "CREATE TYPE span AS RANGE (subtype = int)",
      `${TABLE}; ALTER TABLE t ADD EXCLUDE USING gist (span(id, id + 1) WITH &&); ${ROWS}`,
    );
    await expectUndone(...MISTAKES);
  });

  test("one owner's custom setting does not change another's values", async () => {
    m1.sql("ALTER ROLE tenant SET app.region = 'eu'");
    m1.sql(`${wrapper("coalesce(current_setting('app.region', true), 'us')")};
      ${TABLE}; ${GENERATED}; ${ROWS}; ALTER TABLE t OWNER TO neighbour`);
    asTenant("CREATE TABLE other AS SELECT 1 AS id");
    await expectLoadFails(OTHER_VALUES, "DELETE FROM other; DELETE FROM t");
  });

  test("the copy does not run another role's code as the superuser", async () => {
    asTenant(wrapper("CASE current_setting('cluster_name') WHEN 'guacamole-copy' THEN $1::int::text END"));
    m1.sql(`${TABLE}; CREATE INDEX i ON t (f(v)); ${ROWS}`);
    await expectRefused(
      "DROP TABLE t",
      /cannot be checked: the code of other roles would run as a superuser/,
    );
  });

  test("the owner's path does not reach a function that a SECURITY DEFINER function calls", async () => {
    m1.sql(`CREATE FUNCTION lib.norm(text) RETURNS text IMMUTABLE RETURN $1; ${wrapper("norm($1)")};
      CREATE FUNCTION guarded(text) RETURNS text IMMUTABLE SECURITY DEFINER SET search_path = lib LANGUAGE sql AS 'SELECT public.f($1)';
      ${wrapper("$1")}; ${TABLE}; CREATE INDEX i ON t (f(v), guarded(v)); ${ROWS}; ALTER TABLE t OWNER TO tenant; ${wrapper("norm($1)")}`);
    asTenant(`CREATE FUNCTION public.norm(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
      IF current_user = 'postgres' THEN RAISE 'ran as the superuser'; END IF; RETURN $1; END $$`);
    await expectUndone("DELETE FROM t");
    await expectRefused("DROP TABLE t", /cannot be checked .*norm\(text\) does not exist/);
  });

  test("a dropped database has its settings, and is refused if they are not enough", async () => {
    const inLost = (text: string) =>
      `${Bun.spawnSync(["sh", "-c", `${client("psql")} -XAtq lost 2>&1`], { stdin: Buffer.from(text) }).stdout}`;
    m1.sql("CREATE DATABASE lost OWNER tenant", "ALTER DATABASE lost SET app.region = 'eu'");
    const configuration = `CREATE TEXT SEARCH CONFIGURATION own (COPY = simple); ALTER DATABASE lost SET default_text_search_config = 'public.own'`;
    expect(inLost(`SET ROLE tenant; ${configuration}; ${WITH_REGION}; ${TABLE}; ${GENERATED}; ${ROWS}`)).toBe(
      "",
    );
    {
      await using copy = await openAfter("DROP DATABASE lost");
      expect(copy.run()).toContain("The database is back, with 20 rows");
    }
    expect(inLost("SELECT count(*) FROM t WHERE g = v || 'eu'")).toBe("20\n");
    expect(inLost("SET app.region = 'asia'; INSERT INTO t VALUES (21, 'v')")).toBe("");
    await using copy = await openAfter("DROP DATABASE lost");
    expect(copy.run()).toContain(OTHER_VALUES);
    expect(m1.sql("SELECT count(*) FROM pg_database WHERE datname = 'lost'")).toBe("0");
    expect(copy.text).toContain("pg_dump");
  });
});
