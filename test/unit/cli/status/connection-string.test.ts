import { afterEach, beforeEach, expect, test } from "bun:test";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import {
  type Connecting,
  connectionString,
  quoteForShell,
} from "../../../../src/cli/status/connection-string.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

const at = (...addresses: readonly (string | null)[]) =>
  ({ members: addresses.map((postgresAddress) => ({ postgresAddress })) }) as unknown as ClusterDocument;

test("dsn names every host that has PostgreSQL", async () => {
  const { code, out } = await member.guacamole(["dsn", "--user", "app", "--database", "orders"]);
  expect(code).toBe(0);
  expect(out).toMatch(
    /^postgresql:\/\/app@m1\.test:\d+,m2\.test:\d+,m3\.test:\d+\/orders\?target_session_attrs=read-write\n$/,
  );
});

const cases: readonly [Connecting, string][] = [
  [
    { user: "o'neil@x", database: "a/b c", role: "standby", format: "uri" },
    "postgresql://o'neil%40x@10.0.0.1:5432,[fd00::2]:5433/a%2Fb%20c?target_session_attrs=prefer-standby",
  ],
  [
    { user: "o'neil", database: "a b", role: "any", format: "keywords" },
    "host=10.0.0.1,fd00::2 port=5432,5433 user='o\\'neil' dbname='a b' target_session_attrs=any",
  ],
  [
    { user: "app", database: "orders", role: "standby", format: "jdbc" },
    "jdbc:postgresql://10.0.0.1:5432,[fd00::2]:5433/orders?user=app&targetServerType=preferSecondary",
  ],
];
test.each(cases)("%p", (asked, expected) => {
  expect(connectionString(at("10.0.0.1:5432", null, "[fd00::2]:5433"), asked)).toBe(expected);
});

test("without PostgreSQL there is nothing to connect to, and that is said", () => {
  expect(() => connectionString(at(null), { role: "primary", format: "uri" })).toThrow(
    "No member has PostgreSQL",
  );
});

test("a shell hands on what was quoted", () => {
  const text = `it's "$HOME" \\ \`x\``;
  const { stdout } = Bun.spawnSync(["sh", "-c", `printf %s ${quoteForShell(text)}`]);
  expect(stdout.toString()).toBe(text);
});
