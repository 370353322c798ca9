import { afterEach, beforeEach, expect, test } from "bun:test";
import { parse } from "yaml";
import { FORMATS } from "../../../../src/cli/status/connection-string.ts";
import { chooseTls, type TlsClient } from "../../../../src/cli/status/dsn-tls.ts";
import type { HbaRule, HbaType } from "../../../../src/cluster/hba/hba-rule.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

/** Reads rules that are separated by semicolons. A rule without a method asks for a password. */
function rulesOf(text: string): HbaRule[] {
  return text.split("; ").map((line) => {
    const [type, databases = "", users = "", address = "", method = "md5", clientcert] = line.split(" ");
    const names = { databases: databases.split(","), users: users.split(",") };
    return {
      type: type as HbaType,
      ...names,
      address,
      method,
      ...(clientcert && { options: { clientcert } }),
    };
  });
}

const APP: TlsClient = { user: "app", database: "orders", mayBeLoopback: false };
const ANYBODY: TlsClient = { mayBeLoopback: false };

test.each([
  ["host all all all", APP, "require"],
  ["hostssl all all all", APP, "require"],
  ["host all all all reject", APP, "require"],
  ["hostssl all all all; host all all samehost", APP, "require"],
  ["hostnossl all all all reject; host all all all", APP, "require"],
  ["hostnossl all all 10.0.0.0/8; hostssl all all all scram-sha-256", APP, "require"],
  ["host all all 10.0.0.0/8 reject; host all +staff all", APP, "require"],
  ["hostssl all all 10.1.0.0/16 cert; host all all 10.2.0.0/16", APP, "require"],
  ["hostssl all robot all cert; host all all all", APP, "require"],
  ["hostssl all robot all cert; host all app all", ANYBODY, "require"],
  ["hostnossl replication all all; hostssl orders app all", ANYBODY, "require"],
  ["hostssl all all all; hostnossl all all 127.0.0.1/32 trust", APP, "require"],
  ["hostnossl all old all; hostssl all app all", APP, "require"],
  ["hostnossl all all all; hostssl orders app all", APP, "require"],
  ["hostnossl sameuser all all; hostssl orders app 10.0.0.0/8", APP, "require"],
  ["hostnossl all all all", APP, "disable"],
  ["hostssl all all all reject; host all all all", ANYBODY, "disable"],
  ["hostnossl all app all; hostssl all other all", APP, "disable"],
  ["hostnossl all all all; host all all ::1/128", APP, "disable"],
  ["hostnossl all old all; hostssl all app all", ANYBODY, "depends"],
  ["hostnossl all all 10.1.0.0/16; hostssl all all 10.2.0.0/16", APP, "depends"],
  ["hostssl all all 10.1.0.0/16 reject; host all all 10.0.0.0/8", APP, "depends"],
  ["hostssl all +robots all cert; host all all all", APP, "depends"],
  ["hostssl all all all md5 verify-ca; host all all all", APP, "depends"],
  ["hostssl all all all; hostnossl all all 127.0.0.1/32 trust", { mayBeLoopback: true }, "depends"],
] as const)("%s, for %j: %s", (rules, client, mode) => {
  expect(chooseTls(rulesOf(rules), client).mode).toBe(mode);
});

test("a rule for TLS that holds only on some members does not admit a client everywhere", () => {
  const hostssl = rulesOf("hostssl all all all").map((rule) => ({ ...rule, members: ["m1"] }));
  expect(chooseTls([...hostssl, ...rulesOf("hostnossl all all all")], APP)).toEqual({
    mode: "depends",
    rule: 2,
  });
});

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

function dsn(format: string, ...words: readonly string[]) {
  const place = ["--database", "orders", "--address", "127.0.0.1:5000"];
  return member.guacamole(["dsn", "--format", format, ...place, ...words]);
}

function setRules(text: string): void {
  member.fake.state = stateOf({ spec: { ...SHORT_SPEC, access: { revision: 1, hba: rulesOf(text) } } });
}

test.each([...FORMATS])("%s follows the rules, and verifies with --ca-file", async (format) => {
  const modeOf = ({ out }: { out: string }) => /ssl ?mode\W+([\w-]+)/i.exec(out)?.[1]?.toLowerCase();
  const required = format === "node-postgres" ? undefined : "require";
  expect(modeOf(await dsn(format))).toBe(required);
  const verifying = await dsn(format, "--ca-file", "ca.crt");
  expect(modeOf(verifying)).toMatch(/^verify-?full$/);
  expect(verifying.out).toContain("ca.crt");
  expect(verifying.err).not.toContain("{ ca }");

  setRules("hostnossl all all 10.1.0.0/16; hostssl all all 10.2.0.0/16");
  const open = await dsn(format);
  expect(modeOf(open)).toBe(format === "pgx" || format === "postgres.js" ? "require" : undefined);
  expect(open.err).toContain("Rule 1 of pg_hba.conf");

  setRules("hostnossl all all all");
  const plain = await dsn(format);
  expect(modeOf(plain)).toBe("disable");
  expect(plain.err).toContain("(rule 1)");
  expect(await dsn(format, "--ca-file", "ca.crt")).toMatchObject({
    out: "",
    err: expect.stringContaining("hostssl"),
  });
});

test("a path stays text in the formats that no test gives to a driver", async () => {
  const path = `/a b/<%= "c";'d' %>\\.crt`;
  expect(parse((await dsn("rails", "--ca-file", path)).out).sslrootcert).toBe(path);
  expect((await dsn("django", "--ca-file", path)).out).toContain(`"sslrootcert": ${JSON.stringify(path)},`);
  expect((await dsn("npgsql", "--ca-file", path)).out).toEndWith(
    `;Root Certificate="/a b/<%= ""c"";'d' %>\\.crt"\n`,
  );
});

test.each([
  ["uri", ""],
  ["uri", "a\nb"],
  ["pdo", "a;b"],
  ["dbd-pg", "a;b"],
])("%s gets no path %j", async (format, path) => {
  expect(await dsn(format, "--ca-file", path)).toMatchObject({
    out: "",
    err: expect.stringContaining("path"),
  });
});
