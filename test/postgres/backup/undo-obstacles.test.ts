/** An undo gives no code more privileges, and each refusal has a hint that works when it is followed as printed. */
import { describe, expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { undoOn } from "../../support/backup/undo.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

/** The function `probe` fails if it runs in a load with a privilege that the role `tenant` lacks, unless a role `trusted` exists. */
const SET_UP = `CREATE ROLE tenant; CREATE ROLE neighbour; GRANT CREATE ON SCHEMA public TO tenant, neighbour;
  CREATE SCHEMA closed; CREATE EXTENSION citext SCHEMA closed; CREATE EXTENSION pg_trgm SCHEMA closed; SET ROLE tenant;
  CREATE FUNCTION probe(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
    IF current_setting('session_replication_role') = 'replica' AND to_regrole('trusted') IS NULL
      AND (has_schema_privilege('closed', 'USAGE') OR has_tablespace_privilege('fast', 'CREATE'))
      THEN RAISE 'ran with more privileges'; END IF;
    RETURN n; END $$;
  CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM public.probe(1); RETURN NEW; END $$;
  CREATE TYPE mood AS ENUM ('calm'); CREATE DOMAIN probed AS int CHECK (probe(VALUE + probe(0)) > 0);
  CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)'`;

describe.each([...postgresMajors()])("obstacles to an undo on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup", { wal_level: "logical" });
  const { shell, client, dump, openAfter, expectUndone } = undoOn(m1, installation, SET_UP);

  test("tablespaces and closed types come back, and the owner's code gets no privilege on them", async () => {
    m1.sql(`CREATE TABLE cold (id int PRIMARY KEY USING INDEX TABLESPACE fast DEFAULT probe(1) CHECK (probe(id) > 0),
        name closed.citext DEFAULT 'x' UNIQUE, note text, feeling mood DEFAULT 'calm', parent int REFERENCES cold) TABLESPACE fast;
      CREATE INDEX ON cold ((id + probe(2))) TABLESPACE fast; CREATE INDEX ON cold USING gin (note closed.gin_trgm_ops);
      CREATE TRIGGER fired BEFORE INSERT ON cold FOR EACH ROW EXECUTE FUNCTION fired(); ALTER TABLE cold ENABLE ALWAYS TRIGGER fired;
      CREATE TABLE split (id int, kind probed, more int GENERATED ALWAYS AS (id + probe(3)) STORED) PARTITION BY LIST ((id + probe(4))) TABLESPACE fast;
      CREATE TABLE piece PARTITION OF split DEFAULT; CREATE INDEX ON split (id) TABLESPACE fast;
      CREATE TRIGGER fired BEFORE INSERT ON split FOR EACH ROW EXECUTE FUNCTION fired();
      INSERT INTO cold (id, name) VALUES (1, 'a'), (2, 'b'); INSERT INTO split VALUES (1, 1);
      ${["cold", "split", "piece"].map((name) => `ALTER TABLE ${name} OWNER TO tenant`).join(";")}`);
    const text = await expectUndone("DELETE FROM cold; DELETE FROM split", "DROP TABLE cold, split");
    expect(text).toContain("  - table public.split\n");
  });

  test.each([
    ["a generated column", "more int GENERATED ALWAYS AS (id + probe(1)) STORED", "SELECT"],
    ["a default's domain", "more probed[] DEFAULT '{1}'", "SELECT"],
    [
      "a type that was replaced later",
      "more swapped[] DEFAULT '{1}'",
      "SET ROLE tenant; DROP TYPE swapped; CREATE DOMAIN swapped AS int CHECK (query_to_xml('SELECT public.probe(1)', true, true, '') IS NOT NULL)",
    ],
  ])(
    "a closed schema stays closed to the code of %s, until the hint is followed",
    async (_, column, later) => {
      m1.sql(`DROP TYPE IF EXISTS swapped; CREATE TYPE swapped AS ENUM ('1'); ALTER TYPE swapped OWNER TO tenant;
      CREATE TABLE risky (id int, name closed.citext, ${column}); INSERT INTO risky VALUES (1, 'a'); ALTER TABLE risky OWNER TO tenant`);
      await using copy = await openAfter("DROP TABLE risky", later);
      const refusal = copy.run();
      expect(refusal).toContain("permission denied for schema closed");
      const [, grant = "", revoke = ""] = /(GRANT .*;) (REVOKE .*;)/.exec(refusal) ?? [];
      m1.sql(grant);
      // The probe shows that the refusal was needed.
      expect(copy.run()).toContain("ran with more privileges");
      m1.sql("CREATE ROLE trusted");
      expect(copy.run()).toEndWith("exit 0");
      m1.sql(revoke, "DROP ROLE trusted; DROP TABLE risky");
    },
  );

  test("an index that names a closed schema does not open it to the table's partition key", async () => {
    m1.sql(`CREATE TABLE keyed (id int, note text) PARTITION BY LIST ((id + probe(1))); CREATE TABLE part PARTITION OF keyed DEFAULT;
      CREATE INDEX ON keyed USING gin (note closed.gin_trgm_ops); ALTER TABLE keyed OWNER TO tenant; ALTER TABLE part OWNER TO tenant`);
    await using copy = await openAfter("DROP TABLE keyed");
    expect(copy.run()).toMatch(/permission denied for schema closed.*HINT: .*public.probe/s);
  });

  test("a wrapper finds its function, and another role's function takes the place of none", async () => {
    m1.sql(`CREATE SCHEMA tools AUTHORIZATION tenant; ALTER FUNCTION plain SET SCHEMA tools; ALTER ROLE tenant SET search_path = "$user", tools;
      SET ROLE tenant; CREATE FUNCTION wrapper(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT tools.plain($1)';
      CREATE TABLE words (id int PRIMARY KEY, word text, tags text[], parent int REFERENCES words, low text GENERATED ALWAYS AS (wrapper(word)) STORED);
      CREATE INDEX ON words (wrapper(word), cardinality(tags)); INSERT INTO words VALUES (1, 'A', '{a}', 1);
      SET check_function_bodies = off; CREATE OR REPLACE FUNCTION wrapper(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT plain($1)';
      SET ROLE neighbour; CREATE FUNCTION cardinality(text[]) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE 'captured'; END $$`);
    await expectUndone("SET search_path = public, tools; DELETE FROM words", "DROP TABLE words");
  });

  test("a superuser's wrapper gets no schema of others, and side tables are offered in place of the load", async () => {
    m1.sql(`CREATE SCHEMA admin; CREATE FUNCTION admin.inner_one(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
      CREATE FUNCTION admin.outer_one(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT admin.inner_one($1)';
      CREATE TABLE admin.notes AS SELECT generate_series(1, 3) AS id; CREATE INDEX ON admin.notes (admin.outer_one(id)); SET search_path = admin;
      CREATE OR REPLACE FUNCTION outer_one(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT inner_one($1)'`);
    const mistake = "SET search_path = admin; DELETE FROM notes WHERE id = 3";
    await expectUndone(mistake);
    m1.sql("GRANT CREATE ON SCHEMA admin TO neighbour");
    await using copy = await openAfter(mistake);
    expect(copy.text).toMatch(/cannot be undone exactly: .* all rows: .*inner_one/);
    expect(copy.text).not.toContain("load.sh");
    expect(copy.run("side-tables.sh")).toStartWith("3 old rows");
  });

  test("another role's table is not checked under the search path of the table that refers to it", async () => {
    m1.sql(`CREATE SCHEMA lent; GRANT USAGE ON SCHEMA lent TO tenant; CREATE SCHEMA own AUTHORIZATION tenant; SET search_path = lent;
      CREATE FUNCTION tidy(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1'; CREATE FUNCTION wrap(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT tidy($1)';
      CREATE TABLE codes (id int PRIMARY KEY); CREATE INDEX ON codes (lent.tidy(id)); INSERT INTO codes VALUES (1); GRANT REFERENCES ON codes TO tenant; SET ROLE tenant;
      CREATE FUNCTION own.caught() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE 'captured as %', current_user; END $$;
      CREATE FUNCTION own.tidy(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT own.caught()';
      CREATE TABLE own.uses (code int REFERENCES codes) PARTITION BY LIST (code); CREATE TABLE own.part PARTITION OF own.uses DEFAULT;
      CREATE TABLE own.alone (code int REFERENCES codes); INSERT INTO own.uses VALUES (1); INSERT INTO own.alone VALUES (1), (1); RESET ROLE;
      CREATE OR REPLACE FUNCTION wrap(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT lent.tidy($1)'; CREATE INDEX ON codes (wrap(id));
      CREATE OR REPLACE FUNCTION wrap(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT tidy($1)'`);
    await using copy = await openAfter("DELETE FROM own.alone");
    for (const argument of ["", "--conflicts"])
      expect(copy.run("load.sh", argument)).toMatch(/tidy.* does not exist.*HINT: .*side-tables/s);
    await copy[Symbol.asyncDispose]();
    await using later = await openAfter("DROP TABLE own.part");
    expect(later.run()).toMatch(/tidy.* does not exist.*HINT: .*side-tables/s);
    m1.sql("DROP SCHEMA own, lent CASCADE");
  });

  test("a name with two meanings is no obstacle in code whose result is not stored", async () => {
    m1.sql(`CREATE SCHEMA shop AUTHORIZATION tenant; SET ROLE tenant; CREATE TABLE public.members (id int); SET search_path = shop;
      CREATE TABLE members (id int); CREATE FUNCTION newest() RETURNS int STABLE LANGUAGE sql AS 'SELECT max(id) FROM members';
      CREATE TABLE carts (member int DEFAULT newest() CHECK (member <= newest())); CREATE POLICY own ON carts USING (member = newest());
      CREATE VIEW latest AS SELECT newest(); INSERT INTO members VALUES (1); INSERT INTO carts DEFAULT VALUES`);
    await expectUndone("DELETE FROM shop.carts", "DROP SCHEMA shop CASCADE");
    m1.sql("DROP SCHEMA shop CASCADE; DROP TABLE members");
  });

  test("an overload is no obstacle if the function does not use it, or the path has it", async () => {
    m1.sql(`CREATE FUNCTION small(closed.citext) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
      CREATE FUNCTION is_a(text) RETURNS boolean IMMUTABLE LANGUAGE sql AS $$ SELECT $1 = 'a' $$;
      CREATE SCHEMA kit; CREATE EXTENSION hstore SCHEMA kit; SET search_path = kit;
      CREATE FUNCTION is_bare(hstore) RETURNS boolean IMMUTABLE LANGUAGE sql AS $$ SELECT $1 = '' $$;
      CREATE TABLE tags (name closed.citext, more hstore, bare boolean GENERATED ALWAYS AS (is_bare(more)) STORED);
      CREATE INDEX ON tags (public.small(name), public.is_a(name));
      INSERT INTO tags VALUES ('A', '')`);
    await expectUndone("SET search_path = kit; DELETE FROM tags", "DROP TABLE kit.tags");
    m1.sql("DROP SCHEMA kit CASCADE");
  });

  test("indexes on a prefix operator and on a field come back, and a forbidden type leads to the side tables", async () => {
    m1.sql(`CREATE OPERATOR ## (RIGHTARG = int, FUNCTION = int4abs); CREATE TYPE closed.place AS (city text);
      CREATE TABLE odd (id int, at closed.place); CREATE INDEX ON odd ((## id)); CREATE INDEX ON odd (((at).city)); ALTER TABLE odd OWNER TO tenant`);
    await expectUndone("DROP TABLE odd");
    m1.sql("REVOKE USAGE ON TYPE closed.place FROM PUBLIC");
    await using copy = await openAfter("DROP TABLE odd");
    expect(copy.run()).toMatch(/permission denied for type.*HINT: .*side-tables.sh/s);
  });

  test("each obstacle to a dropped partition has a way out, and the list fires no event trigger", async () => {
    const partition = "CREATE TABLE early PARTITION OF visits FOR VALUES FROM (0) TO (10)";
    m1.sql(`CREATE TABLE guests (id int PRIMARY KEY); INSERT INTO guests VALUES (1), (2), (3);
      CREATE TABLE visits (guest int PRIMARY KEY REFERENCES guests) PARTITION BY RANGE (guest); ${partition};
      CREATE TABLE other_visits PARTITION OF visits DEFAULT; INSERT INTO visits TABLE guests;
      CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'audited'; END $$`);
    await using copy = await openAfter("DROP TABLE early", partition, "DELETE FROM guests WHERE id < 3");
    m1.sql(defined(/HINT: .* run this again: (.*)/.exec(copy.run())?.[1], "the hint has statements"));
    m1.sql("CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit()");
    const list = copy.run("load.sh", "--conflicts");
    m1.sql("DROP EVENT TRIGGER audit");
    expect(list).toMatch(/INFO: .*=\(1\).*INFO: .*=\(2\).*HINT: +The list ends/s);
    m1.sql("INSERT INTO guests VALUES (1), (2), (4); INSERT INTO visits VALUES (4)");
    expect(copy.run()).toMatch(/HINT: .*from the default partition/);
    m1.sql("DELETE FROM other_visits");
    expect(copy.run()).toStartWith("3 rows are back");
  });

  test("a partition whose TRUNCATE is not published is named", async () => {
    m1.sql(`CREATE TABLE root (id int) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF root DEFAULT; INSERT INTO root VALUES (1);
      CREATE PUBLICATION as_root FOR TABLE root WITH (publish_via_partition_root); CREATE PUBLICATION as_leaves FOR TABLE root`);
    await using copy = await openAfter("TRUNCATE leaf");
    expect(copy.text).toContain("  - public.leaf, in the publication as_root\n");
  });

  test("a dropped database whose load is refused comes back from the printed dump", async () => {
    const inDatabase = (name: string) => `${client("psql")} -XAtq -v ON_ERROR_STOP=1 ${name}`;
    m1.sql("CREATE DATABASE lost", "CREATE DATABASE found");
    shell(`${inDatabase("lost")} -c "CREATE SCHEMA closed; CREATE EXTENSION citext SCHEMA closed; CREATE FUNCTION one() RETURNS int IMMUTABLE RETURN 1;
      CREATE TABLE t (name closed.citext, n int GENERATED ALWAYS AS (one()) STORED); ALTER TABLE t OWNER TO tenant; INSERT INTO t VALUES ('a')"`);
    await using copy = await openAfter("DROP DATABASE lost");
    expect(copy.run()).toMatch(/HINT: .*If you trust it, load the output of the printed pg_dump line/);
    const line = /^.*\/pg_dump .*$/m.exec(copy.text)?.[0];
    expect(shell(`${line} | ${inDatabase("found")} -f - -c "TABLE public.t"`)).toEndWith("a|1\nexit 0");
  });

  test("one run lists all conflicts, and changes nothing", async () => {
    m1.sql(`SET ROLE tenant; CREATE TABLE author (id int PRIMARY KEY); INSERT INTO author SELECT generate_series(1, 50);
      CREATE TABLE page (id int PRIMARY KEY, title text, author int REFERENCES author); CREATE UNIQUE INDEX ON page (lower(title));
      INSERT INTO page SELECT id, 'P' || id, id FROM author; CREATE TABLE topic (id int PRIMARY KEY); CREATE TABLE post (topic int REFERENCES topic)`);
    await using copy = await openAfter(
      "DELETE FROM page; DROP TABLE topic CASCADE",
      "INSERT INTO page VALUES (101, 'p7'), (102, 'p31'), (50, 'new'); DELETE FROM author WHERE id IN (2, 9); INSERT INTO post VALUES (5), (6)",
    );
    const before = dump();
    const [, option = ""] = /HINT: .* with (\S+) after load.sh/.exec(copy.run()) ?? [];
    expect(
      copy
        .run("load.sh", option)
        .match(/\)=\(\w+/g)
        ?.map((key) => key.slice(3)),
    ).toEqual(["p7", "p31", "50", "5", "6", "2", "9"]);
    expect(copy.run("load.sh", "--conflict")).toContain("The only argument");
    expect(dump()).toBe(before);
    m1.sql("DELETE FROM page");
    expect(copy.run()).toMatch(/post_topic_fkey.*HINT: .*--conflicts/s);
    m1.sql("DELETE FROM post");
    expect(copy.run()).toMatch(/page_author_fkey.*HINT: .*--conflicts/s);
    m1.sql("INSERT INTO author VALUES (2), (9)");
    expect(copy.run("load.sh", option)).not.toContain("INFO");
    expect(m1.sql("SELECT count(*) FROM page")).toBe("0");
    expect(copy.run()).toStartWith("50 rows are back");
  });

  test.each([
    ["as they are", "SELECT"],
    ["under a new name", `ALTER TABLE "Jobs" RENAME TO renamed`],
  ])("the printed statements set aside what was created again, %s", async (_, later) => {
    const creation = `CREATE TYPE state AS ENUM ('new'); CREATE TABLE "Jobs" (id serial PRIMARY KEY, now state, n int GENERATED ALWAYS AS IDENTITY);
      CREATE INDEX by_state ON "Jobs" (now); CREATE VIEW open_jobs AS TABLE "Jobs"; CREATE FUNCTION next_state(state) RETURNS int LANGUAGE sql AS 'SELECT 1';
      ALTER TABLE runs ADD FOREIGN KEY (job) REFERENCES "Jobs"; INSERT INTO "Jobs" DEFAULT VALUES`;
    m1.sql(`CREATE TABLE runs (job int); ${creation}; INSERT INTO "Jobs" DEFAULT VALUES`);
    const mistake = `DROP TABLE "Jobs" CASCADE; DROP TYPE state CASCADE`;
    await using copy = await openAfter(mistake, creation, later);
    const refusal = copy.run();
    m1.sql(defined(/HINT: .* run this again: (.*)/.exec(refusal)?.[1], refusal));
    expect(copy.run()).toStartWith("2 rows are back");
    expect(m1.sql(`SELECT confrelid::regclass FROM pg_constraint WHERE conrelid = 'runs'::regclass`)).toBe(
      '"Jobs"',
    );
    m1.sql(`DROP TABLE runs; ${mistake}`);
  });

  test("a subscriber that the load would stop is named, and goes on if the advice is followed", async () => {
    const creation =
      "CREATE SCHEMA sent; CREATE TABLE sent.gone (id int PRIMARY KEY); CREATE TABLE kept (id int PRIMARY KEY); CREATE TABLE mirrored (id int PRIMARY KEY)";
    const inMirror = (text: string) =>
      shell(`${client("psql")} -XAtq mirror -c "${text}"`).replace(/\n?exit 0$/, "");
    const untilMirrored = (counts: string) =>
      untilTrue(
        `the subscriber has ${counts}`,
        () =>
          inMirror(
            "SELECT (SELECT count(*) FROM sent.gone), (SELECT count(*) FROM kept), (SELECT count(*) FROM mirrored)",
          ) === counts,
      );
    m1.sql(
      "CREATE DATABASE mirror",
      `${creation}; CREATE PUBLICATION whole FOR TABLES IN SCHEMA sent, TABLE mirrored; CREATE PUBLICATION inserts FOR TABLE kept WITH (publish = 'insert')`,
      "SELECT pg_create_logical_replication_slot('mirror', 'pgoutput')",
    );
    inMirror(creation);
    inMirror(`CREATE SUBSCRIPTION mirror CONNECTION 'host=${m1.server.socketDirectory} port=${m1.server.port} user=postgres dbname=postgres'
      PUBLICATION whole, inserts WITH (create_slot = false, copy_data = false)`);
    m1.sql(["sent.gone", "kept", "mirrored"].map((name) => `INSERT INTO ${name} VALUES (1)`).join(";"));
    await using copy = await openAfter("DROP TABLE sent.gone; DELETE FROM kept; DELETE FROM mirrored");
    expect(copy.text).toContain(
      "each subscriber:\n  - public.kept, in the publication inserts\n  - sent.gone, in the publication whole\nThis database has subscribers on these slots:\n  - mirror\n",
    );
    await untilMirrored("1|1|0");
    inMirror("DELETE FROM sent.gone; DELETE FROM kept");
    expect(copy.run()).toEndWith("exit 0");
    await untilMirrored("1|1|1");
  });
});
