/** From lines in real files to the warning, with the real rules of the cluster state. */

import { afterAll, expect, test } from "bun:test";
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { DeallocateWatch } from "../../../../src/agent/pooler/deallocate-watch.ts";
import { LogFollower, READ_BYTES_MAX } from "../../../../src/agent/pooler/log-follower.ts";
import { snapshotOf } from "../../../../src/agent/this-member.ts";
import { describeLostCommits } from "../../../../src/api/pooler/describe-deallocate.ts";
import type { Generation } from "../../../../src/base/ids.ts";
import type { Backend } from "../../../../src/cluster/pooler/failed-deallocate.ts";
import { type PoolerSpec, UNCHOSEN_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import type { LogSettings } from "../../../../src/postgres/pooler/deallocate-log.ts";
import { statePaths } from "../../../../src/supervisor/state-directory.ts";
import type { CountingClock } from "../../../support/counting-clock.ts";
import { WatchedCluster } from "../../../support/monitoring/watched-cluster.ts";
import { id, primary, reign, status } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const FAILED_FOR_APP = wording(
  "has-failed-between",
  wording("describe-deallocate-pooled-client-of-role", "app"),
);
const root = mkdtempSync(join(tmpdir(), "guacamole-deallocate-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const SETTINGS = {
  settings: [
    { name: "log_line_prefix", setting: "[%p] " },
    { name: "log_destination", setting: "stderr" },
  ],
} as unknown as LogSettings;
const [APP, DIRECT, ODD, GONE] = [1, 2, 3, 4];
const BACKENDS: readonly Backend[] = [
  { pid: APP, role: "app", isPooled: true, ageMs: 500 },
  { pid: DIRECT, role: "app", isPooled: false, ageMs: 500 },
  { pid: ODD, role: "my app", isPooled: true, ageMs: 500 },
];
const linesOf = (pid: number, name = "pdo_stmt_00000001") =>
  `[${pid}] ERROR:  prepared statement "${name}" does not exist\n[${pid}] STATEMENT:  DEALLOCATE ${name}\n`;

/** The primary m1, after its first look. */
async function watching(pooler: Partial<PoolerSpec> = {}) {
  const dataDir = mkdtempSync(join(root, "m1-"));
  const postgres = { dataDir: join(dataDir, "data") };
  const file = statePaths(postgres.dataDir).postgresLogFile;
  for (const directory of [dirname(file), postgres.dataDir]) mkdirSync(directory, { recursive: true });
  writeFileSync(file, `[9] LOG:  starting\n${linesOf(APP)}`);
  const given = {
    nowMs: Date.now(),
    asked: 0,
    backends: BACKENDS,
    generationInForce: 1,
    settings: async () => SETTINGS,
  };
  const clock = { nowMs: () => given.nowMs, wallMs: () => given.nowMs } as CountingClock;
  const cluster = new WatchedCluster(clock);
  const { members, spec } = cluster.state;
  cluster.state = {
    ...cluster.state,
    members: members.map((each) => ({ ...each, hasPooler: true })),
    spec: { ...spec, pooler: { ...UNCHOSEN_POOLER, ...pooler } },
  };
  const self = {
    ...cluster.watcher("m1"),
    status: () =>
      status("m1", {
        postgres: primary(1, []),
        more: { spec: { generation: given.generationInForce as Generation, checksum: null } },
      }),
  };
  const start = () =>
    new DeallocateWatch({
      ...self,
      serverLog: new LogFollower({ dataDir, postgres }, self.log),
      settings: () => given.settings(),
      backends: async () => {
        given.asked += 1;
        return given.backends;
      },
    });
  let watch = start();
  const look = (text = "", afterMs = 1_000, path = file) => {
    appendFileSync(path, text);
    given.nowMs += afterMs;
    return watch.iterate();
  };
  await look();
  return {
    ...{ cluster, given, file, look, dataDir, postgres },
    restart: () => {
      watch = start();
    },
    unwatched: () => watch.reports().unwatched,
    roles: () => cluster.state.spec.pooler?.roles,
    warnings: () => describeLostCommits(snapshotOf(self)).map(({ text, hint }) => `${text} ${hint}`),
  };
}

test("a pooled client's failure is a warning until it is confirmed", async () => {
  const { cluster, look, roles, warnings, restart } = await watching();
  cluster.report("m2", {
    pooler: { state: "serving", address: "", clients: 0, waiting: 0, spec: UNCHOSEN_POOLER },
  });
  await look(linesOf(APP));
  expect(roles()).toBeUndefined();
  expect(cluster.events.map(({ name }) => name)).toEqual(["pooler.deallocate-failed"]);
  expect(warnings()).toEqual([expect.stringContaining(FAILED_FOR_APP)]);
  const pooler = { ...UNCHOSEN_POOLER, roles: { app: { mode: "session" } } } as const;
  cluster.state = { ...cluster.state, spec: { ...cluster.state.spec, pooler } };
  expect(warnings()).toEqual([expect.stringContaining(wording("they-can-go-on-through", "m2"))]);
  cluster.report("m2", {});
  expect(warnings()).toEqual([expect.stringContaining(wording("which-ends-such-failures"))]);
  cluster.commit({ kind: "confirm", subjects: ["lost-commits"] });
  restart();
  await look("", 5_000);
  expect(warnings()).toEqual([]);
});

test("a server connection that is closed with its transaction is a warning without a role", async () => {
  const { look, roles, warnings } = await watching();
  await look(linesOf(GONE));
  expect([roles(), warnings()]).toEqual([undefined, [expect.stringContaining(wording("role-is-not-known"))]]);
});

test("a failure just before the choice of session pooling is a warning", async () => {
  const { cluster, look, warnings } = await watching();
  const spec = { ...cluster.state.spec, pooler: { ...UNCHOSEN_POOLER, mode: "session" as const } };
  cluster.state = { ...cluster.state, spec };
  await look(linesOf(APP));
  expect(warnings()).toEqual([expect.stringContaining(FAILED_FOR_APP)]);
});

test("direct clients and sessions fail by their own fault", async () => {
  const { cluster, look } = await watching({ roles: { "my app": { mode: "session" } } });
  await look(linesOf(DIRECT) + linesOf(ODD));
  expect(cluster.entries).toBe(0);
});

test("a pooled client's mistyped statement is no lost commit", async () => {
  const { cluster, look } = await watching();
  await look(linesOf(APP, "oops") + linesOf(GONE, "oops"));
  expect(cluster.entries).toBe(0);
});

test("where a refused login writes into the prefix, only a pooler's session counts", async () => {
  const { cluster, given, look, warnings } = await watching();
  const settings = [{ name: "log_line_prefix", setting: "[%p] %u " }];
  given.settings = async () => ({ settings }) as unknown as LogSettings;
  const named = (pid: number) => linesOf(pid).replaceAll("] ", "] app ");
  await look(named(GONE), 5_000);
  expect(cluster.entries).toBe(0);
  await look(named(APP));
  expect(warnings()).toEqual([expect.stringContaining(FAILED_FOR_APP)]);
});

test("lines wait until a busy server has told the prefix, and then name their role", async () => {
  const { cluster, given, look, restart, warnings } = await watching();
  given.settings = () => Promise.reject(new Error("busy"));
  restart();
  await look(linesOf(APP), 100);
  expect(cluster.entries).toBe(0);
  given.settings = async () => SETTINGS;
  await look("", 5_000);
  expect(warnings()).toEqual([expect.stringContaining(FAILED_FOR_APP)]);
});

test.each<[string, Partial<PoolerSpec>, number, string]>([
  ["the cluster has the mode", { isChosen: true }, APP, "--role=app --mode session"],
  [
    "the role has the mode",
    { mode: "session", roles: { app: { mode: "transaction" } } },
    APP,
    "--role=app --mode session",
  ],
  ["the role's name is odd", {}, ODD, "'guacamole pooler set --mode session'"],
])("the warning has the remedy where %s", async (_, pooler, pid, words) => {
  const { look, roles, warnings } = await watching(pooler);
  await look(linesOf(pid));
  expect(roles()).toEqual(pooler.roles);
  expect(warnings()).toEqual([expect.stringContaining(words)]);
  expect(warnings()[0]).toContain("PGSQL_ATTR_DISABLE_PREPARES");
});

test("a role that keeps failing costs few entries", async () => {
  const { cluster, look } = await watching();
  for (let second = 0; second < 26; second += 1) await look(linesOf(APP));
  expect([cluster.entries, cluster.events.length]).toEqual([3, 1]);
});

test("a former primary reads the rest of its log when it is back, and blames no later session", async () => {
  const { cluster, look, restart, roles, warnings, dataDir } = await watching();
  restart();
  await look(linesOf(APP), 600_000);
  expect([roles(), warnings()]).toEqual([undefined, [expect.stringContaining(wording("role-is-not-known"))]]);
  cluster.commit({ kind: "confirm", subjects: ["lost-commits"] });
  cluster.state = { ...cluster.state, reign: reign({ primaryId: id("m2") }) };
  restart();
  await look(linesOf(GONE), 600_000);
  expect(warnings()).toHaveLength(1);
  expect(await look()).toHaveProperty("until");
  expect(existsSync(join(dataDir, "log-position.json"))).toBe(false);
});

test.each(["before", "after"])("a failure just %s the supervisor's rotation is seen", async (when) => {
  const { file, look, warnings } = await watching();
  if (when === "before") appendFileSync(file, linesOf(APP));
  copyFileSync(file, `${file}.1`);
  writeFileSync(file, `${when === "after" ? linesOf(APP) : ""}${"[9] LOG:  more\n".repeat(20)}`);
  await look();
  expect(warnings()).toHaveLength(1);
});

test("the collector's next file is read from its beginning, and half a line when it is whole", async () => {
  const { look, warnings, postgres } = await watching();
  const path = join(postgres.dataDir, "next.log");
  writeFileSync(join(postgres.dataDir, "current_logfiles"), "stderr next.log\n");
  await look(linesOf(APP).slice(0, 30), 1_000, path);
  expect(warnings()).toEqual([]);
  await look(linesOf(APP).slice(30), 1_000, path);
  expect(warnings()).toHaveLength(1);
});

test("of a flood the newest lines are read, and the gap is told", async () => {
  const { look, warnings, unwatched } = await watching();
  expect(unwatched()).toBeNull();
  await look(`${linesOf(ODD)}[9] LOG:  ${"x".repeat(READ_BYTES_MAX)}\n${linesOf(APP)}`);
  expect(warnings()).toEqual([
    expect.stringContaining(wording("describe-deallocate-pooled-client-of-role", "app")),
  ]);
  expect(unwatched()).toContain(wording("faster-than-it-is-read"));
});

test("a log that somebody has removed is told of", async () => {
  const { file, look, unwatched, dataDir } = await watching();
  rmSync(file);
  await look("", 1_000, join(dataDir, "other"));
  expect(unwatched()).toBe(wording("deallocate-watch-does-not-exist", file));
});

test("a changed log setting is seen soon, although the member applies it late and PostgreSQL misses a question", async () => {
  const { cluster, given, look, unwatched } = await watching();
  const lookTenTimes = async () => {
    for (let count = 0; count < 10; count += 1) await look();
  };
  cluster.state = { ...cluster.state, generation: 2 as Generation };
  await lookTenTimes();
  given.generationInForce = 2;
  given.settings = () => Promise.reject(new Error("busy"));
  await lookTenTimes();
  expect(unwatched()).toBeNull();
  const fatal = { name: "log_min_messages", setting: "fatal" };
  given.settings = async () => ({ ...SETTINGS, settings: [...SETTINGS.settings, fatal] }) as LogSettings;
  await lookTenTimes();
  expect(unwatched()).toContain("log_min_messages");
});

test("it rests where every role has session pooling; a quiet log costs no query", async () => {
  expect(await (await watching({ mode: "session" })).look(linesOf(APP))).toHaveProperty("until");
  const { look, given } = await watching();
  await look("[9] LOG:  statement: DEALLOCATE pdo_stmt_00000001\n");
  expect(given.asked).toBe(0);
});
