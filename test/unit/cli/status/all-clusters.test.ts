/** `status --all`, and the name of the cluster before its clients are interrupted. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { dirname, join } from "node:path";
import { err, ok } from "../../../../src/base/result.ts";
import { selfSigned } from "../../api/certificates.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let server: Bun.Server<undefined>;
let entry: { endpoint: string; ca: string };
let tokens: (string | null)[] = [];
let beforeAnswer = () => Promise.resolve();

beforeAll(async () => {
  member = await startFakeMember();
  const tls = await selfSigned("localhost");
  server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    tls,
    async fetch({ url, headers }) {
      const token = headers.get("authorization");
      tokens.push(token);
      await beforeAnswer();
      const status = await (
        await fetch(`http://m1${new URL(url).pathname}`, { unix: member.socketPath })
      ).json();
      return Response.json({ ...(status as object), warnings: [], isWritable: token !== "Bearer down" });
    },
  });
  entry = { endpoint: `127.0.0.1:${server.port}`, ca: join(dirname(member.socketPath), "ca.crt") };
  await Bun.write(entry.ca, tls.cert);
});

afterAll(async () => {
  await server.stop(true);
  await member.close();
});

function statusOf(clusters: Record<string, unknown>, ...options: string[]) {
  tokens = [];
  return member.guacamole(["status", "--all", ...options], {
    env: { GUACAMOLE_TOKEN: "of-another", GUACAMOLE_CLUSTER: "other", GUACAMOLE_SOCKET: member.socketPath },
    readClusters: async () => ok({ path: "/clusters.toml", clusters }),
  });
}

test("all clusters are asked at once, each with nothing but its own token", async () => {
  const bothAsked = Promise.withResolvers<void>();
  beforeAnswer = () => {
    if (tokens.length === 2) bothAsked.resolve();
    return bothAsked.promise;
  };
  const { code, out } = await statusOf({ orders: { ...entry, token: "one" }, billing: entry });
  expect(out.split("\n").map((line) => line.split(/ +/, 4).join(" "))).toEqual([
    "CLUSTER STATE PRIMARY MEMBERS",
    "orders OK m1 3",
    "billing OK m1 3",
    "",
  ]);
  expect([code, new Set(tokens)]).toEqual([0, new Set(["Bearer one", null])]);
});

test("--check exits with the worst result, and a wrong entry hides no other cluster", async () => {
  const [fine, down, wrong] = [entry, { ...entry, token: "down" }, { token: "x" }];
  expect(await statusOf({ fine }, "--check")).toMatchObject({ code: 0 });
  expect(await statusOf({ fine, wrong }, "--check")).toMatchObject({ code: 3 });
  expect(await statusOf({ fine, wrong, down })).toMatchObject({ code: 0 });
  const { code, out } = await statusOf({ fine, wrong, down }, "--check");
  expect([code, out.split("\n")[0]]).toEqual([2, "CRITICAL: critical: down; unknown: wrong; ok: 1 of 3"]);
  expect(JSON.parse((await statusOf({ fine, wrong }, "-o", "json")).out).clusters).toMatchObject([
    { name: "fine", severity: "ok", status: { isWritable: true } },
    { name: "wrong", severity: "unknown", status: null },
  ]);
});

test("a file that is missing or empty is never OK", async () => {
  expect(await statusOf({})).toMatchObject({ code: 2 });
  expect(await statusOf({}, "--check")).toMatchObject({ code: 3 });
  const readClusters = async () => err("it is missing");
  expect(await member.guacamole(["status", "--all", "--check"], { readClusters })).toMatchObject({ code: 3 });
  expect(await statusOf({ fine: entry }, "--cluster", "fine")).toMatchObject({ code: 2 });
});

test.each([
  "switchover --dry-run",
  "restart --dry-run",
  "member restart m2 --dry-run",
  "member remove m3 --dry-run",
  "member reinit m3 --no-wait",
  "failover",
  "role disconnect app",
  "restore begin --latest",
  "postgres rollback",
  "site promote --dry-run",
  "site handover --dry-run",
])("'%s' first names its cluster, except to a program", async (line) => {
  const named = `Cluster: ${member.fake.state?.name}\n`;
  expect((await member.guacamole(line.split(" "))).err).toStartWith(named);
  expect((await member.guacamole([...line.split(" "), "-o", "json"])).err).not.toContain(named);
});
