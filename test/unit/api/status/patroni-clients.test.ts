/** What programs that were made for Patroni ask, and how they judge the answers. */
import { describe, expect, test } from "bun:test";
import type { Ancestor } from "../../../../src/cluster/safety/timelines.ts";
import {
  checkedApi,
  createFake,
  type Fake,
  M2,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

async function text(fake: Fake, path: string): Promise<{ readonly status: number; readonly body: string }> {
  const answer = await checkedApi(fake.ports).handle(new Request(`http://m1${path}`), "in-clear");
  return { status: answer.status, body: await answer.text() };
}

const json = async (fake: Fake, path: string) => JSON.parse((await text(fake, path)).body);

interface ClusterMember {
  readonly role: string;
  readonly state: string;
  readonly lag?: number | "unknown";
  readonly timeline?: number;
}

describe("check_patroni", () => {
  test("takes the answers for those of a release that tells 'streaming' from 'running'", async () => {
    const { patroni, guacamole } = await json(createFake(), "/patroni");
    const [major, minor, patch] = patroni.version.split(".").map(Number);
    expect(major * 10_000 + minor * 100 + patch).toBeGreaterThanOrEqual(30_004);
    expect(patroni).toMatchObject({ name: "m1", scope: "orders" });
    expect(guacamole.version).toBeString();
  });

  test("finds a running leader, and every replica healthy: streaming, on the leader's timeline, with a lag", async () => {
    const { members } = (await json(createFake(), "/cluster")) as { members: readonly ClusterMember[] };
    const leader = members.find(({ role }) => role === "leader");
    expect(leader?.state).toBe("running");
    const replicas = members.filter((each) => each !== leader);
    expect(replicas).toHaveLength(2);
    for (const { role, state, lag, timeline } of replicas) {
      expect(["replica", "sync_standby", "quorum_standby"]).toContain(role);
      expect({ state, timeline }).toEqual({ state: "streaming", timeline: leader?.timeline as number });
      expect(lag).toBeNumber();
    }
  });

  test("sees a synchronous standby, a pending restart and a pause", async () => {
    const fake = createFake();
    fake.selfId = M2;
    const standby = statusOf(M2, STANDBY);
    fake.local = standby;
    expect(await json(fake, "/replica")).toMatchObject({ role: "replica", quorum_standby: true });
    expect(await json(fake, "/patroni")).not.toHaveProperty("pending_restart");
    fake.local = { ...standby, pendingRestart: ["max_connections"], postgresMajor: 17 };
    if (fake.state !== null)
      fake.state = { ...fake.state, pauses: [{ reason: "storage", by: "ann", atMs: 1 }] };
    expect(await json(fake, "/patroni")).toMatchObject({
      pending_restart: true,
      pause: true,
      server_version: 170_000,
      dcs_last_seen: 5,
    });
  });

  test.each([
    ["15.20", 150_020],
    ["19rc1", 190_000],
  ])("finds the running server's version %s", async (version, number) => {
    const fake = createFake();
    fake.selfId = M2;
    fake.local = statusOf(M2, { ...STANDBY, version }, { postgresMajor: 15 });
    expect(await json(fake, "/patroni")).toMatchObject({ server_version: number });
  });

  test("finds when PostgreSQL started, and a paused replay", async () => {
    const fake = createFake();
    fake.selfId = M2;
    fake.local = statusOf(M2, { ...STANDBY, startedAtMs: Date.UTC(2027, 0, 31, 14, 3), isPaused: true });
    expect(await json(fake, "/patroni")).toMatchObject({
      postmaster_start_time: "2027-01-31 14:03:00.000+00:00",
      xlog: { paused: true },
    });
    const { body } = await text(fake, "/metrics");
    expect(body).toContain(`patroni_postmaster_start_time{scope="orders",name="m1"} 1801404180\n`);
    expect(body).toContain('patroni_xlog_paused{scope="orders",name="m1"} 1\n');
  });

  test("sees that the configuration was changed, and none of it", async () => {
    const fake = createFake();
    const before = await text(fake, "/config");
    if (fake.state !== null)
      fake.state = { ...fake.state, generation: (fake.state.generation + 1) as typeof fake.state.generation };
    expect((await text(fake, "/config")).body).not.toBe(before.body);
    expect(Object.keys(JSON.parse(before.body))).toEqual(["generation"]);
  });
});

test("autobase's console finds a pending restart in /cluster", async () => {
  const fake = createFake();
  fake.local = statusOf(fake.selfId, PRIMARY, { pendingRestart: ["max_connections"] });
  const { members } = await json(fake, "/cluster");
  expect(members.map((each: { pending_restart?: true }) => each.pending_restart)).toEqual([
    true,
    undefined,
    undefined,
  ]);
});

test("pgSCV finds the time of the last promotion in /history", async () => {
  const fake = createFake();
  const ancestors = [1, 2].map((timeline) => ({ timeline, endLsn: timeline * 100 }) as Ancestor);
  const appointedAtWallMs = Date.UTC(2027, 0, 31, 14, 3);
  fake.state = stateOf({
    reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors }, appointedAtWallMs }),
  });
  expect(await json(fake, "/history")).toEqual([
    [1, 100, expect.any(String)],
    [2, 200, expect.any(String), "2027-01-31T14:03:00.000+00:00", "m1"],
  ]);
});

test("Datadog finds a standby's replay time, and whether it uses the archive", async () => {
  const fake = createFake();
  fake.selfId = M2;
  const values = async () =>
    [
      ...(await text(fake, "/metrics")).body.matchAll(
        /^patroni_(?:xlog_replayed_timestamp|postgres_in_archive_recovery)\S+ (.*)/gm,
      ),
    ].map(([, value]) => value);
  fake.local = statusOf(M2, STANDBY);
  expect(await values()).toEqual(["0", "0"]);
  const fetching = { ...STANDBY, walReceiver: null, replayedAtMs: Date.UTC(2027, 0, 31, 14, 3) };
  fake.local = statusOf(M2, fetching, { reason: "fetching-wal" });
  expect(await values()).toEqual(["1801404180", "1"]);
});

describe("load balancers", () => {
  test("leave out a standby whose host asks for it, and choose by the owner's tags", async () => {
    const on = (isExcluded: boolean, isPrimary = false) => {
      const fake = createFake({ balancing: { isExcluded, tags: { dc: "ams" } } });
      if (isPrimary) return fake;
      fake.selfId = M2;
      fake.local = statusOf(M2, STANDBY);
      return fake;
    };
    const status = async (fake: Fake, path: string) => (await text(fake, path)).status;
    expect(await status(on(false), "/replica?lag=10M&tag_dc=ams")).toBe(200);
    expect(await status(on(false), "/replica?tag_dc=fra")).toBe(503);
    expect(await status(on(true), "/replica")).toBe(503);
    expect(await status(on(true), "/read-only")).toBe(503);
    expect(await status(on(true, true), "/read-only?tag_dc=ams")).toBe(200);
    expect(await status(on(false, true), "/read-only?tag_dc=fra")).toBe(503);
    expect(await status(on(false, true), "/health?tag_dc=fra")).toBe(503);
    expect(await status(on(false, true), "/master?tag_dc=fra")).toBe(200);
  });
});

describe("Prometheus", () => {
  test("scrapes Patroni's names without TLS and without a token, and nothing else", async () => {
    const fake = createFake();
    fake.local = statusOf(fake.selfId, PRIMARY);
    const { status, body } = await text(fake, "/metrics");
    expect(status).toBe(200);
    expect(body).toContain('\npatroni_primary{scope="orders",name="m1"} 1\n');
    expect(body).toContain('\npatroni_cluster_unlocked{scope="orders",name="m1"} 0\n');
    expect(body).toContain("\n# TYPE patroni_xlog_location counter\n");
    expect(body.trim()).not.toMatch(/^(?!# |patroni_)/m);
    fake.state = null;
    expect((await text(fake, "/metrics")).body).toContain('patroni_postgres_running{scope="",name="m1"} 0\n');
  });
});

test("/cluster has an IPv6 host without brackets, as libpq takes it", async () => {
  const fake = createFake();
  const members = stateOf().members.map((each) => ({ ...each, postgresAddress: "[fd00::1]:5433" }));
  fake.state = stateOf({ members });
  expect((await json(fake, "/cluster")).members[0]).toMatchObject({ host: "fd00::1", port: 5433 });
});
