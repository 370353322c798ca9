import { afterEach, beforeEach, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { budgetOf } from "../../../../src/cluster/pooler/budget.ts";
import { poolerOf, UNCHOSEN_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3, stateOf } from "../../api/fixture.ts";
import { REPORT, setPooler } from "../../api/pooler/pooled.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

/** It has no types. */
const pg = import.meta.require("pg");

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  applyCommands(fake);
  for (const id of [M1, M2, M3]) setPooler(fake, id, { spec: UNCHOSEN_POOLER });
  fake.hosts["describe-pooler"] = (id) => (id === M1 ? ok(REPORT) : err("it does not answer"));
});
afterEach(() => member.close());

const run = (line: string) => member.guacamole(line.split(" "));
const stored = () => poolerOf(member.fake.state?.spec ?? {});

test("show has the settings, each host and the pools that are known", async () => {
  const pooler = { ...UNCHOSEN_POOLER, isChosen: true } as const;
  member.fake.state = stateOf({ spec: { ...SHORT_SPEC, pooler } });
  setPooler(member.fake, M2, { state: "down", problem: "there is no program pgbouncer" });
  const { out } = await run("pooler show");
  expect(out).toStartWith(
    `${wording("pool-size-max-clients-pause", wording("pooling-mode", "transaction"), "20", "1000", "2s")}\n`,
  );
  expect(out).toMatch(/^m1 +serving +m1.test:6432 +1.24.1 +m1 +m2 +7 +1$/m);
  expect(out).toMatch(/^m1 +orders +app +7 +1 +4 +2$/m);
  expect(out).toEndWith(
    `m2: ${verbatim("there is no program pgbouncer")}\n${wording("not-seen-to-have-these", "m2")}\n`,
  );
});

test("set changes what is given, and ends when the poolers have it", async () => {
  member.onSleep = () => {
    for (const id of [M1, M2, M3]) setPooler(member.fake, id, { spec: stored() });
  };
  expect((await run("pooler set --mode session --pause-timeout 5s")).err).toContain(
    wording("this-moves-to-pooling", wording("all-roles"), "session"),
  );
  expect((await run("pooler set --mode session")).err).toBe("");
  const { code, out } = await run("pooler set --pool-size 7");
  expect(stored()).toEqual({ mode: "session", poolSize: 7, maxClients: 1_000, pauseTimeoutMs: 5_000 });
  expect([code, out.includes(wording("not-seen"))]).toEqual([0, false]);
  await run("pooler set --mode transaction --pool-size 20 --pause-timeout 2s");
  expect(member.fake.state?.spec.pooler).toEqual({ ...UNCHOSEN_POOLER, isChosen: true });
});

test("set fails with a pooler that keeps its old settings, and names one that is not heard", async () => {
  setPooler(member.fake, M3, {}, false);
  member.onSleep = () => setPooler(member.fake, M1, { spec: stored() });
  const { code, out, err } = await run("pooler set --max-clients 50");
  expect(code).toBe(6);
  expect(err).toContain(wording("has-not-taken-it-on", "m2"));
  expect(out).toContain(wording("not-seen-to-have-these", "m2, m3"));
});

test("show has the budget, and says when the clients of the real pools could ask for more", async () => {
  expect((await run("pooler show")).out).toContain(wording("budget-no-pooler-has-counted"));
  const show = async (maxConnections: number) => {
    const budget = budgetOf({ maxConnections, privileged: 3 }, 3);
    setPooler(member.fake, M1, { budget: { ...budget, available: budget.connections, used: 6, waiting: 0 } });
    return (await run("pooler show")).out;
  };
  expect(await show(100)).toContain(
    wording(
      "budget-of-connections-in-use",
      "6",
      "78",
      "",
      wording("max-connections-privileged-reserve-poolers", "100", "3", "10", "9"),
    ),
  );
  expect(await show(26)).not.toContain(wording("can-ask-for"));
  expect(await show(24)).toContain(wording("clients-of-can-ask", "1", "pool", "7", "6"));
  expect(await show(10)).toContain(wording("leaves-poolers-no-budget"));
});

test("the reserve can be set and taken back", async () => {
  await run("pooler set --reserve 0 --no-wait");
  await run("pooler set --pool-size 7 --no-wait");
  expect(stored()).toMatchObject({ reserve: 0, poolSize: 7 });
  await run("pooler set --reserve default --no-wait");
  expect(stored()).toEqual({ ...UNCHOSEN_POOLER, poolSize: 7 });
});

test.each([
  ["--reserve -1", "reserve"],
  ["--reserve some", wording("whole-number")],
  ["--pause-timeout 31s", wording("it-must-be-from-ms")],
  ["--pause-timeout 5", wording("has-no-unit-is-in-seconds-m")],
  ["--pool-size 0", "from 1"],
  ["--pool-size 10001", "poolSize"],
  ["--mode statement", "transaction, session"],
  ["--mode default", wording("name-it-with-role")],
  ["--role app", wording("name-something-to-change")],
  ["--role app --mode session --pool-size 5", "cannot be used with"],
  ["--no-wait", wording("name-something-to-change")],
])("set %s is refused", async (words, why) => {
  const { code, err } = await run(`pooler set ${words}`);
  expect([code === 0, member.fake.state?.spec.pooler]).toEqual([false, undefined]);
  expect(err).toContain(why);
});

const ALL = "m1.test:6432,m2.test:6432,m3.test:6432";

test.each([
  ["", `postgresql://${ALL}/orders?target_session_attrs=any&sslmode=require\n`],
  [" --role standby", `postgresql://${ALL}/orders_ro?target_session_attrs=any&sslmode=require\n`],
  [" --role standby --format jdbc", `jdbc:postgresql://${ALL}/orders_ro?targetServerType=any&`],
  [" --format npgsql", ";No Reset On Close=true\n"],
  [" --format postgres.js", `postgresql://${ALL}/orders?connect_timeout=5&`],
  [" --format pgx --address [fd00::9]:6432", "host=fd00::9 port=6432 dbname=orders "],
  [" --format node-postgres", "postgresql://m1.test:6432/orders\n"],
])("dsn --pooler%s", async (words, expected) => {
  expect((await run(`dsn --pooler --database orders${words}`)).out).toContain(expected);
});

test.each([
  ["pdo", "PDO::PGSQL_ATTR_DISABLE_PREPARES => true"],
  ["dbd-pg", "dbi:Pg(pg_server_prepare=>0):"],
  ["psycopg", "prepare_threshold=None"],
  ["jdbc", "prepareThreshold=0"],
  ["npgsql", "No Reset On Close"],
])("dsn --format %s has %s only where the role may have transaction pooling", async (format, cure) => {
  const pooler = { ...UNCHOSEN_POOLER, mode: "session", roles: { web: { mode: "transaction" } } } as const;
  member.fake.state = stateOf({ spec: { ...SHORT_SPEC, pooler } });
  const hasCure = async (words: string) => {
    const { out, err } = await run(`dsn --format ${format} ${words}`);
    return `${out}${err}`.includes(cure);
  };
  for (const words of ["--pooler --user web", "--pooler"]) expect(await hasCure(words)).toBe(true);
  for (const words of ["--pooler --user constructor", "--user web"]) expect(await hasCure(words)).toBe(false);
});

test("node-postgres gets a pooler that works, and reads odd names as they are", async () => {
  setPooler(member.fake, M1, { state: "down" });
  const { out, err } = await run("dsn --pooler --format node-postgres --user o'n@x --database a&b%ü");
  const client = new pg.Client({ connectionString: out.trim() });
  expect([client.host, client.port, client.user, client.database]).toEqual([
    "m2.test",
    6432,
    "o'n@x",
    "a&b%ü",
  ]);
  expect(err).toContain(wording("only-pooler-of", "m2"));
});

test("plain dsn names the servers, and with --pooler says what it does not know", async () => {
  expect((await run("dsn")).out).toContain(
    "m1.test:5432,m2.test:5432,m3.test:5432/?target_session_attrs=read-write",
  );
  member.fake.observations.delete(M3);
  expect((await run("dsn --pooler")).err).toContain(wording("has-not-answered", "m3"));
});

test("an address with the poolers' port gets the workarounds, even without --pooler", async () => {
  const { err } = await run("dsn --format pdo --address 127.0.0.1:6432");
  expect(err).toMatch(/--pooler is implied.*DISABLE_PREPARES/s);
  const other = await run("dsn --format pdo --address 127.0.0.1:7000");
  expect(other.err).toMatch(/^(?!.*DISABLE_PREPARES).*add --pooler/s);
  const readers = await run("dsn --role standby --database orders_ro --address lb:6432");
  expect(readers.out).toContain("/orders_ro?sslmode=require\n");
});

test.each(["5000", "5001"])("HAProxy's port %s is not taken for a pooler's", async (port) => {
  expect(await run(`dsn --format libpq --address 127.0.0.1:${port}`)).toMatchObject({ code: 0, err: "" });
});

test.each([
  ["--pooler --role standby", wording("needs-database")],
  ["--pooler --role standby --database a/b", wording("needs-database")],
  ["--format node-postgres", wording("run-haproxy")],
  ["--pooler --address a", wording("host-and-port")],
])("dsn %s is refused", async (words, why) => {
  const { code, out, err } = await run(`dsn ${words}`);
  expect([code, out]).toEqual([2, ""]);
  expect(err).toContain(why);
});
