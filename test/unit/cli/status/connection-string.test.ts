import { afterEach, beforeEach, expect, test } from "bun:test";
import { parse } from "yaml";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import {
  type ConnectionRequest,
  connectionString,
  quoteForShell,
} from "../../../../src/cli/status/connection-string.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

const at = (...addresses: readonly (string | null)[]) =>
  ({
    members: addresses.map((address, index) => ({
      name: `m${index + 1}`,
      kind: address === null ? "witness" : "data",
      // A witness has an address too, at which nothing listens.
      postgresAddress: address ?? "10.0.0.9:5432",
    })),
  }) as unknown as ClusterDocument;

test("dsn names every host that has PostgreSQL", async () => {
  const { code, out } = await member.guacamole(["dsn", "--user", "app", "--database", "orders"]);
  expect(code).toBe(0);
  expect(out).toMatch(
    /^postgresql:\/\/app@m1\.test:\d+,m2\.test:\d+,m3\.test:\d+\/orders\?target_session_attrs=read-write&sslmode=require\n$/,
  );
});

const LIMITS =
  "keepalives_idle=2 keepalives_interval=1 keepalives_count=8 tcp_user_timeout=10000 sslmode=require";
const cases: readonly [ConnectionRequest, string][] = [
  [
    { user: "o'neil@x", database: "a/b c", role: "standby", format: "uri" },
    "postgresql://o'neil%40x@10.0.0.1:5432,[fd00::2]:5433/a%2Fb%20c?target_session_attrs=prefer-standby&sslmode=require",
  ],
  [
    { user: "o'neil", database: "a b", role: "any", format: "keywords" },
    "host=10.0.0.1,fd00::2 port=5432,5433 user='o\\'neil' dbname='a b' sslmode=require",
  ],
  [
    { user: "app", database: "orders", role: "standby", format: "jdbc" },
    "jdbc:postgresql://10.0.0.1:5432,[fd00::2]:5433/orders?user=app&targetServerType=preferSecondary&connectTimeout=5&hostRecheckSeconds=1&tcpKeepAlive=true&sslmode=require",
  ],
  [
    { role: "primary", format: "libpq" },
    "postgresql://10.0.0.1:5432,[fd00::2]:5433/?target_session_attrs=read-write&connect_timeout=5&keepalives_idle=2&keepalives_interval=1&keepalives_count=8&tcp_user_timeout=10000&sslmode=require",
  ],
  [
    { role: "primary", format: "pgx" },
    "host=10.0.0.1,fd00::2 port=5432,5433 target_session_attrs=read-write connect_timeout=5 sslmode=require",
  ],
  [
    { user: "app", database: 'a;b="c"', role: "primary", format: "npgsql" },
    'Host=10.0.0.1:5432,[fd00::2]:5433;Username=app;Database="a;b=""c""";Target Session Attributes=read-write;Timeout=5;Host Recheck Seconds=1;TCP Keepalive Time=2;TCP Keepalive Interval=1;SSL Mode=Require',
  ],
  [
    { user: "o'n", database: 'db="a b"', role: "primary", format: "pdo" },
    `pgsql:host=10.0.0.1,fd00::2 port=5432,5433 user=o\\'n dbname=db\\=\\"a\\ b\\" target_session_attrs=read-write ${LIMITS}`,
  ],
  [
    { role: "standby", format: "dbd-pg" },
    `dbi:Pg:host=10.0.0.1,fd00::2 port=5432,5433 target_session_attrs=prefer-standby connect_timeout=5 ${LIMITS}`,
  ],
  [
    { user: "app", database: "orders", role: "primary", format: "asyncpg" },
    "postgresql://app@/orders?target_session_attrs=read-write&host=10.0.0.1%3A5432%2C%5Bfd00%3A%3A2%5D%3A5433&sslmode=require",
  ],
  [
    { database: "orders", role: "primary", format: "asyncpg", address: "10.0.0.9:5000" },
    "postgresql://10.0.0.9:5000/orders?sslmode=require",
  ],
];
test.each(cases)("%p", (asked, expected) => {
  expect(connectionString(at("10.0.0.1:5432", null, "[fd00::2]:5433"), asked)).toBe(expected);
});

test.each(["npgsql", "postgres.js"] as const)("%s is asked for no role where there is one host", (format) => {
  expect(connectionString(at("10.0.0.1:5432"), { role: "standby", format })).not.toContain("standby");
});

test.each(["pdo", "dbd-pg"] as const)(
  "%s gets no name with a semicolon, which it would turn into a blank",
  (format) => {
    expect(() => connectionString(at("10.0.0.1:5432"), { database: "a;b", role: "primary", format })).toThrow(
      wording("pdo-and-dbd-pg-cannot"),
    );
  },
);

test("options that no string can hold stay out of what a script reads, and so does the advice to use HAProxy", async () => {
  const { out, err } = await member.guacamole(["dsn", "--format", "asyncpg"]);
  expect(out).toMatch(/^postgresql:\S+\n$/);
  expect(err).toMatch(/: timeout=5\n.*HAProxy/);
  const json = await member.guacamole(["dsn", "--format", "asyncpg", "--address", "a:1", "--output", "json"]);
  expect(JSON.parse(json.out)).toEqual({ dsn: "postgresql://a:1/?sslmode=require", options: "timeout=5" });
  expect(json.err).not.toContain("HAProxy");
});

test.each(["jdbc", "pgx", "postgres.js", "rails", "django"])(
  "%s is warned of a dead host, unless HAProxy runs on its host",
  async (format) => {
    const dsn = ["dsn", "--format", format, "--database", "orders"];
    const direct = await member.guacamole(dsn);
    expect(direct.err).toMatch(/(dead|dies).*'guacamole haproxy'/);
    expect(direct.out).not.toMatch(/socketTimeout|statement_timeout|query_timeout/);
    expect(await member.guacamole([...dsn, "--address", "127.0.0.1:5000"])).toMatchObject({
      code: 0,
      err: format === "postgres.js" ? expect.stringMatching(/^[^\n]* have it restarted\.\n$/) : "",
    });
  },
);

test("readers are told HAProxy's port for standbys, and a virtual IP cures no hanging", async () => {
  const noticeOf = async (...words: string[]) =>
    (await member.guacamole(["dsn", "--format", "jdbc", ...words])).err;
  expect(await noticeOf("--role", "standby")).toContain("--address 127.0.0.1:5001.");
  expect(await noticeOf("--address", "10.0.0.100:5432")).toMatch(/hang.*virtual IP/);
});

test("a client at a balancer's address is told how to get that name into the certificate", async () => {
  const dsn = ["dsn", "--format", "node-postgres", "--address"];
  expect((await member.guacamole([...dsn, "db.example:5000"])).err).toContain(
    'add "db.example" to [postgres] certificate-names',
  );
  const local = await member.guacamole([...dsn, "127.0.0.1:5000"]);
  expect(local.err).toContain("{ ssl: { ca }, connectionTimeoutMillis: 5000,");
  expect(local.err).not.toContain("certificate-names");
});

const ODD = { user: `o'n "a": #b`, database: "<%= exit %>\\é", role: "primary" } as const;
const TWO = ["10.0.0.1:5432", "[fd00::2]:5433"];

test("Rails gets YAML that is no template, and no connect_timeout for several hosts", () => {
  const text = connectionString(at(...TWO), { ...ODD, format: "rails" });
  expect(text).not.toContain("<%");
  expect(parse(text)).toEqual({
    adapter: "postgresql",
    database: ODD.database,
    username: ODD.user,
    host: "10.0.0.1,fd00::2",
    port: "5432,5433",
    target_session_attrs: "read-write",
    keepalives_idle: 2,
    keepalives_interval: 1,
    keepalives_count: 8,
    tcp_user_timeout: 10_000,
    sslmode: "require",
  });
  const pooled = { ...ODD, format: "rails", poolers: ["127.0.0.1:6432"], mode: "transaction" } as const;
  expect(parse(connectionString(at(), pooled))).toMatchObject({
    connect_timeout: 60,
    prepared_statements: false,
    advisory_locks: false,
  });
});

test("Django gets a dictionary, without server-side cursors in transaction pooling", () => {
  const read = (text: string) =>
    JSON.parse(text.replaceAll(": True", ": true").replaceAll(/,(?=\n *})/g, ""));
  const direct = read(connectionString(at(...TWO), { ...ODD, format: "django" }));
  expect(direct).toMatchObject({
    NAME: ODD.database,
    USER: ODD.user,
    HOST: "10.0.0.1,fd00::2",
    PORT: "5432,5433",
    OPTIONS: { target_session_attrs: "read-write", connect_timeout: 5, sslmode: "require" },
  });
  expect(direct).not.toHaveProperty("DISABLE_SERVER_SIDE_CURSORS");
  const pooled = { ...ODD, format: "django", poolers: TWO, mode: "transaction" } as const;
  expect(read(connectionString(at(), pooled)).DISABLE_SERVER_SIDE_CURSORS).toBe(true);
});

test.each(["rails", "django"])("%s is refused without a database", async (format) => {
  const refused = await member.guacamole(["dsn", "--format", format]);
  expect(refused).toMatchObject({ code: 2, out: "", err: expect.stringContaining("--database") });
});

test("postgres.js gets no IPv6 address, which it would misread", () => {
  expect(() => connectionString(at("[fd00::2]:5433"), { role: "primary", format: "postgres.js" })).toThrow(
    wording("cannot-read-ipv-address", "[fd00::2]:5433"),
  );
});

test("readers are not sent to a delayed standby", async () => {
  const postgres = { parameters: { cluster: { restore_command: "cp /wal/%f %p" } } };
  member.fake.state = stateOf({ spec: { ...SHORT_SPEC, postgres } });
  applyCommands(member.fake);
  expect(await member.guacamole(["topology", "set", "--apply-delay", "m3=4h"])).toMatchObject({ code: 0 });
  const hostsFor = async (role: string) =>
    (await member.guacamole(["dsn", "--role", role])).out.match(/m\d/g);
  expect(await hostsFor("standby")).toEqual(["m1", "m2"]);
  expect(await hostsFor("any")).toEqual(["m1", "m2"]);
  expect(await hostsFor("primary")).toEqual(["m1", "m2", "m3"]);
});

test("a person is told that a plain string has no time limits, and a script is not", async () => {
  let err = "";
  const terminal = {
    isInteractive: true,
    hasColors: false,
    widthMax: () => null,
    out: () => {},
    err: (text: string) => {
      err += text;
    },
  };
  expect((await member.guacamole(["dsn"])).err).toBe("");
  await member.guacamole(["dsn", "--format", "libpq"], { terminal });
  expect(err).toBe("");
  await member.guacamole(["dsn"], { terminal });
  expect(err).toContain(wording("no-time-limits"));
});

test("without PostgreSQL there is nothing to connect to, and that is said", () => {
  expect(() => connectionString(at(null), { role: "primary", format: "uri" })).toThrow(
    wording("no-member-has-postgresql"),
  );
});

test("a shell hands on what was quoted", () => {
  const text = `it's "$HOME" \\ \`x\``;
  const { stdout } = Bun.spawnSync(["sh", "-c", `printf %s ${quoteForShell(text)}`]);
  expect(stdout.toString()).toBe(text);
});
