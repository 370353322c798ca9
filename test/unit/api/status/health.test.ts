import { describe, expect, test } from "bun:test";
import { createApi } from "../../../../src/api/server/create-api.ts";
import { parseByteSize } from "../../../../src/base/byte-size.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { Member } from "../../../../src/cluster/member.ts";
import type { PostgresStatus, PrimaryStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import { HEALTH_CHECKS, HEALTH_MEANINGS } from "../../../../src/cluster/status/health.ts";
import {
  checkedApi,
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  memberOf,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

async function codes(fake: Fake, paths: readonly string[], method = "GET"): Promise<Record<string, number>> {
  const api = checkedApi(fake.ports);
  const entries = await Promise.all(
    paths.map(async (path): Promise<[string, number]> => {
      const response = await api.handle(new Request(`http://localhost${path}`, { method }), "network");
      return [path, response.status];
    }),
  );
  return Object.fromEntries(entries);
}

const AS_PRIMARY = ["/", "/primary", "/read-write", "/leader"];

function standby(): Fake {
  const fake = createFake();
  fake.selfId = M2;
  fake.local = statusOf(M2, STANDBY);
  const zoned = (tags: Member["tags"]): Member["tags"] => ({ ...tags, zone: "a" });
  if (fake.state !== null) {
    const members = fake.state.members.map((each) => ({ ...each, tags: zoned(each.tags) }));
    fake.state = { ...fake.state, members };
  }
  fake.observations.set(M1, {
    status: statusOf(M1, PRIMARY),
    statusAtMs: 90,
    heardAtMs: 95,
    isConnected: true,
  });
  return fake;
}

describe("health checks on the primary", () => {
  test("an old status, as after a pause of the host, proves no primary, and ends no session", async () => {
    const fake = createFake();
    const codesAt = (ageMs: number) =>
      codes({ ...fake, ports: { ...fake.ports, statusAgeMs: () => ageMs } }, [
        "/primary",
        "/leader",
        "/readiness",
      ]);
    expect(await codesAt(4_000)).toEqual({ "/primary": 200, "/leader": 200, "/readiness": 200 });
    expect(await codesAt(13_000)).toEqual({ "/primary": 503, "/leader": 200, "/readiness": 200 });
  });

  test("accept writes", async () => {
    const paths = [
      ...AS_PRIMARY,
      "/read-only",
      "/health",
      "/liveness",
      "/readiness",
      "/replica",
      "/sync",
      "/async",
      "/standby-leader",
    ];
    for (const method of ["GET", "HEAD", "OPTIONS"]) {
      expect(await codes(createFake(), paths, method)).toEqual({
        "/": 200,
        "/primary": 200,
        "/read-write": 200,
        "/leader": 200,
        "/read-only": 200,
        "/health": 200,
        "/liveness": 200,
        "/readiness": 200,
        "/replica": 503,
        "/sync": 503,
        "/async": 503,
        "/standby-leader": 503,
      });
    }
  });

  test("do not accept writes while it is appointed and still in recovery: /leader does, /primary does not", async () => {
    const fake = createFake();
    fake.local = statusOf(M1, STANDBY);
    expect(await codes(fake, [...AS_PRIMARY, "/replica"])).toEqual({
      "/": 503,
      "/primary": 503,
      "/read-write": 503,
      "/leader": 200,
      "/replica": 503,
    });
  });

  test("do not send anybody there while it is cut off, although standbys seem to stream", async () => {
    const fake = createFake();
    fake.local = { ...statusOf(M1, PRIMARY), reason: "cut-off" };
    expect(await codes(fake, ["/", "/primary", "/read-write", "/read-only", "/health"])).toEqual({
      "/": 503,
      "/primary": 503,
      "/read-write": 503,
      "/read-only": 503,
      "/health": 200,
    });
  });

  describe("with a supervisor that does not answer", () => {
    const hung = (bySql: PrimaryStatus | StandbyStatus): Fake => {
      const fake = createFake();
      fake.local = statusOf(M1, { kind: "unknown", detail: "no answer", bySql });
      return fake;
    };
    const paths = ["/", "/primary", "/read-write", "/health", "/readiness"];

    test("still accept writes", async () => {
      expect(await codes(hung(PRIMARY), paths)).toEqual(Object.fromEntries(paths.map((path) => [path, 200])));
      expect(await codes(hung(STANDBY), ["/primary", "/health"])).toEqual({
        "/primary": 503,
        "/health": 200,
      });
    });

    test("know that standbys are close", async () => {
      const fake = standby();
      fake.observations.set(M1, {
        status: statusOf(M1, { kind: "unknown", detail: "no answer", bySql: PRIMARY }),
        statusAtMs: 90,
        heardAtMs: 95,
        isConnected: true,
      });
      expect(await codes(fake, ["/replica?lag=100MB"])).toEqual({ "/replica?lag=100MB": 200 });
    });

    test("do not accept writes under a lease, because nobody renews it", async () => {
      const fake = hung(PRIMARY);
      fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [], k: 0, isLeased: true } }) });
      expect(await codes(fake, ["/primary"])).toEqual({ "/primary": 503 });
    });
  });

  const fence = { reason: "lost", preferredId: null, fencedAtWallMs: 1 };
  const pledged = { newestEpoch: 3 as Epoch, pledgedEpoch: 3 as Epoch, walEpoch: 3 as Epoch, timelines: [] };
  const newer = { newestEpoch: 4 as Epoch, pledgedEpoch: 2 as Epoch, walEpoch: 3 as Epoch, timelines: [] };
  const cases: readonly [string, (fake: Fake) => void][] = [
    [
      "the reign is fenced",
      (fake) => {
        fake.state = stateOf({ reign: reignOf({ fence }) });
      },
    ],
    [
      "another one is appointed",
      (fake) => {
        fake.state = stateOf({ reign: reignOf({ primaryId: M3 }) });
      },
    ],
    [
      "its supervisor pledged",
      (fake) => {
        fake.local = statusOf(M1, PRIMARY, { promises: pledged });
      },
    ],
    [
      "its supervisor knows a newer epoch",
      (fake) => {
        fake.local = statusOf(M1, PRIMARY, { promises: newer });
      },
    ],
    [
      "PostgreSQL is gone",
      (fake) => {
        fake.local = statusOf(M1, { kind: "unresponsive", detail: "" });
      },
    ],
    [
      "it has not looked yet",
      (fake) => {
        fake.local = null;
      },
    ],
    [
      "it belongs to no cluster",
      (fake) => {
        fake.state = null;
      },
    ],
  ];
  test.each(cases)("refuse writes if %s", async (_name, change) => {
    const fake = createFake();
    change(fake);
    const found = await codes(fake, ["/", "/primary", "/read-write"]);
    expect(found).toEqual({ "/": 503, "/primary": 503, "/read-write": 503 });
  });

  describe("while a commit would wait because too few standbys stream", () => {
    const alone = (reign: Partial<EpochState>): Fake => {
      const fake = createFake();
      fake.local = statusOf(M1, { ...PRIMARY, standbys: [] });
      fake.state = stateOf({ reign: reignOf(reign) });
      return fake;
    };
    const lineage = { timeline: PRIMARY.timeline, ancestors: [] };

    test("refuse writes and accept reads", async () => {
      expect(await codes(alone({ lineage }), ["/primary", "/leader", "/read-only", "/replica"])).toEqual({
        "/primary": 503,
        "/leader": 200,
        "/read-only": 200,
        "/replica": 503,
      });
    });

    test("refuse reads too, until a standby has everything that the epoch began with", async () => {
      const inherited = { lineage, inheritedRules: [{ standbyIds: [M1, M3], k: 1 }] };
      expect(await codes(alone(inherited), ["/read-only"])).toEqual({ "/read-only": 503 });
      expect(await codes(alone({ lineage: null }), ["/read-only"])).toEqual({ "/read-only": 503 });
    });
  });
});

describe("/unconfirmed", () => {
  const ALONE = { ...PRIMARY, standbys: [] };
  const JUST_PROMOTED = { inheritedRules: [{ standbyIds: [M2, M3], k: 1, isOfBefore: true }] };
  const passes = async (postgres: PostgresStatus, reign: Partial<EpochState> = {}, more = {}) => {
    const fake = createFake();
    fake.local = statusOf(M1, postgres);
    fake.state = stateOf({ reign: reignOf(reign), ...more });
    return (await codes(fake, ["/unconfirmed"]))["/unconfirmed"] === 200;
  };

  test("passes on a new primary until it is writable", async () => {
    expect([await passes(ALONE, JUST_PROMOTED), await passes(PRIMARY, JUST_PROMOTED)]).toEqual([true, false]);
  });

  test("fails on a primary that has been writable, while its commits wait, its rule changes or it is slow", async () => {
    expect(await passes(ALONE)).toBe(false);
    expect(await passes(ALONE, { inheritedRules: [{ standbyIds: [M2], k: 1 }] })).toBe(false);
    expect(await passes({ kind: "unresponsive", detail: "" })).toBe(false);
  });

  test("passes from a crash on, before the epoch is fenced, and on every other member", async () => {
    expect([await passes({ kind: "starting", detail: "" }), await passes(STANDBY)]).toEqual([true, true]);
    expect(
      await passes(PRIMARY, { fence: { reason: "operator", preferredId: null, fencedAtWallMs: 0 } }),
    ).toBe(true);
    expect(await codes(standby(), ["/unconfirmed"])).toEqual({ "/unconfirmed": 200 });
  });

  test("passes on a primary that is cut off, so that the clients which it disconnects do not come back", async () => {
    const fake = createFake();
    fake.local = { ...statusOf(M1, ALONE), reason: "cut-off" };
    expect(await codes(fake, ["/unconfirmed"])).toEqual({ "/unconfirmed": 200 });
  });

  test("passes after a restart in place, until a standby is recorded beyond it", async () => {
    const { timeline, writtenLsn: restartedAtLsn } = PRIMARY;
    const passesWith = (memberId: typeof M1, bytesBeyond: number) => {
      const position = { epoch: reignOf().epoch, timeline, lsn: restartedAtLsn + bytesBeyond };
      const members = stateOf().members.map((each) =>
        each.id === memberId ? { ...each, noted: { dataId: "d", position } } : each,
      );
      return passes({ ...ALONE, restartedAtLsn }, {}, { members });
    };
    expect([await passesWith(M2, 0), await passesWith(M1, 8), await passesWith(M2, 8)]).toEqual([
      true,
      true,
      false,
    ]);
  });

  test("fails before the cluster has a primary, so that a server which awaits its adoption keeps its clients", async () => {
    expect(await passes({ kind: "foreign", detail: "" }, {}, { reign: null })).toBe(false);
  });
});

describe("/leader on the appointed primary", () => {
  const STOPPED = { kind: "starting", detail: "" } as const;
  const leader = async (fake: Fake) => (await codes(fake, ["/leader"]))["/leader"];
  const leaderless = (fake: Fake): Fake => {
    Object.assign(fake.ports.consensus()?.raft ?? {}, { leaderId: null });
    return fake;
  };

  test("fails while it is cut off, also during a pause, in which it keeps its readers", async () => {
    const fake = createFake();
    fake.local = statusOf(M1, PRIMARY, { reason: "cut-off" });
    expect(await leader(fake)).toBe(503);
    const paused = createFake({ isIsolated: () => true });
    expect(await codes(paused, ["/leader", "/read-only"])).toEqual({ "/leader": 503, "/read-only": 200 });
  });

  test("has a pooler that fails once PostgreSQL has stopped and no Raft leader is known", async () => {
    const fake = createFake();
    const pooler = { state: "serving", address: "m1:6432", clients: 0, waiting: 0 } as const;
    fake.local = statusOf(M1, STOPPED, { pooler });
    expect(await codes(fake, ["/pooler"])).toEqual({ "/pooler": 200 });
    expect(await codes(leaderless(fake), ["/pooler"])).toEqual({ "/pooler": 503 });
  });

  test("fails once the lease of this epoch has ended, until PostgreSQL is primary again", async () => {
    const fake = createFake();
    const { epoch } = reignOf();
    fake.local = statusOf(M1, STOPPED, { leaseEndedIn: epoch });
    expect(await leader(fake)).toBe(503);
    fake.local = statusOf(M1, PRIMARY, { leaseEndedIn: epoch });
    expect(await leader(fake)).toBe(200);
    fake.local = statusOf(M1, STANDBY, { leaseEndedIn: (epoch - 1) as Epoch });
    expect(await leader(fake)).toBe(200);
  });

  test.each([STOPPED, STANDBY])("needs a Raft leader while PostgreSQL is $kind", async (postgres) => {
    const fake = createFake();
    fake.local = statusOf(M1, postgres);
    expect(await leader(fake)).toBe(200);
    expect(await leader(leaderless(fake))).toBe(503);
  });

  test("needs no Raft leader while PostgreSQL is primary, even if commits wait or the supervisor restarts", async () => {
    const fake = leaderless(createFake());
    fake.local = statusOf(M1, { ...PRIMARY, standbys: [] });
    expect(await leader(fake)).toBe(200);
    fake.local = statusOf(M1, { kind: "unknown", detail: "no answer", bySql: PRIMARY });
    expect(await leader(fake)).toBe(200);
  });
});

test("repeated leading slashes reach the health checks, and no other route", async () => {
  const api = createApi(createFake().ports);
  const ask = async (path: string, origin: "in-clear" | "network", method = "GET") =>
    (await api.handle(new Request(`http://localhost${path}`, { method }), origin)).status;
  for (const origin of ["in-clear", "network"] as const)
    expect([await ask("//leader", origin), await ask("//replica?lag=1MB", origin)]).toEqual([200, 503]);
  for (const path of ["//v1/cluster", "//metrics", "//host/leader", "//leader/../v1/cluster"])
    expect([path, await ask(path, "in-clear"), await ask(path, "network")]).toEqual([path, 403, 404]);
  expect(await ask("//leader", "in-clear", "POST")).toBe(403);
});

describe("health checks on a standby", () => {
  test("accept reads, within the requested lag", async () => {
    expect(
      await codes(standby(), [
        ...AS_PRIMARY,
        "/replica",
        "/read-only",
        "/readiness",
        "/quorum",
        "/sync",
        "/async",
        "/replica?lag=2000",
        "/replica?lag=1999",
        "/replica?lag=2kB",
        "/replica?lag=nonsense",
        "/readiness?lag=1500",
        "/readiness?lag=1500&mode=write",
        "/replica?tag_nofailover=false",
        "/replica?tag_nofailover=true",
        "/replica?tag_toString=x",
        "/replica?tag_zone=A",
        "/replica?tag_zone=b",
        "/replica?tag_nosync=true",
        "/replica?replication_state=streaming",
      ]),
    ).toEqual({
      "/": 503,
      "/primary": 503,
      "/read-write": 503,
      "/leader": 503,
      "/replica": 200,
      "/read-only": 200,
      "/readiness": 200,
      "/quorum": 200,
      "/sync": 503,
      "/async": 503,
      "/replica?lag=2000": 200,
      "/replica?lag=1999": 503,
      "/replica?lag=2kB": 200,
      "/replica?lag=nonsense": 503,
      "/readiness?lag=1500": 503,
      "/readiness?lag=1500&mode=write": 200,
      "/replica?tag_nofailover=false": 200,
      "/replica?tag_nofailover=true": 503,
      "/replica?tag_toString=x": 503,
      "/replica?tag_zone=A": 200,
      "/replica?tag_zone=b": 503,
      "/replica?tag_nosync=true": 503,
      "/replica?replication_state=streaming": 200,
    });
  });

  describe("whose primary is not heard", () => {
    const BEHIND = "/replica?lag=2000";
    const NEAR = "/replica?lag=1999";

    test("compare with the last known position of the primary", async () => {
      const fake = standby();
      const api = checkedApi(fake.ports);
      const ask = async (path: string) =>
        (await api.handle(new Request(`http://localhost${path}`), "network")).status;
      expect([await ask(BEHIND), await ask(NEAR)]).toEqual([200, 503]);
      fake.observations.clear();
      expect([await ask(BEHIND), await ask(NEAR)]).toEqual([200, 503]);
    });

    test("compare with the standby's own position if none was known, so that readers stay", async () => {
      const fake = standby();
      fake.observations.clear();
      expect(await codes(fake, ["/replica", "/replica?lag=1000", "/replica?lag=999", "/readiness"])).toEqual({
        "/replica": 200,
        "/replica?lag=1000": 200,
        "/replica?lag=999": 503,
        "/readiness": 200,
      });
    });

    test("report it as ready although it does not stream; if the primary is heard they do not", async () => {
      const fake = standby();
      fake.local = statusOf(M2, { ...STANDBY, walReceiver: null });
      expect(await codes(fake, ["/readiness"])).toEqual({ "/readiness": 503 });
      fake.observations.clear();
      const strict = "/readiness?replication_state=streaming";
      expect(await codes(fake, ["/readiness", strict])).toEqual({ "/readiness": 200, [strict]: 503 });
    });
  });

  describe("that receives nothing", () => {
    const PATHS = ["/replica", "/readiness", "/replica?lag=1GB", "/replica?stale=refuse"];
    const hostMs = stateOf().spec.timing.suspectMs;

    const WITHOUT_STREAM = statusOf(M2, { ...STANDBY, walReceiver: null });

    function watchedStandby() {
      const fake = standby();
      let nowMs = 100;
      const api = checkedApi({ ...fake.ports, clock: { ...fake.ports.clock, nowMs: () => nowMs } });
      const passingAfter = async (elapsedMs: number) => {
        nowMs += elapsedMs;
        for (const [id, seen] of fake.observations)
          fake.observations.set(id, { ...seen, statusAtMs: nowMs, heardAtMs: nowMs });
        const answers = PATHS.map((path) => api.handle(new Request(`http://localhost${path}`), "network"));
        return (await Promise.all(answers)).flatMap(({ ok }, at) => (ok ? [PATHS[at]] : []));
      };
      const setLeader = (leaderId: typeof M1 | null) => {
        const consensus = fake.ports.consensus();
        Object.assign(consensus?.raft ?? {}, { leaderId });
      };
      return { fake, passingAfter, setLeader };
    }

    async function withoutStream() {
      const watched = watchedStandby();
      await watched.passingAfter(0);
      watched.fake.local = WITHOUT_STREAM;
      return watched;
    }

    test("a restart of its member does not make it current", async () => {
      const { fake, passingAfter, setLeader } = watchedStandby();
      fake.local = WITHOUT_STREAM;
      fake.observations.clear();
      setLeader(null);
      expect(await passingAfter(0)).toEqual(["/replica", "/readiness"]);
    });

    test("a stream from another standby counts only while there is a leader", async () => {
      const { fake, passingAfter, setLeader } = watchedStandby();
      const upstream = fake.state?.members.find(({ id }) => id === M3)?.postgresAddress ?? "";
      fake.local = statusOf(M2, { ...STANDBY, walReceiver: { upstream, status: "streaming" } });
      setLeader(null);
      expect(await passingAfter(0)).toEqual(PATHS);
      expect(await passingAfter(2 * hostMs)).toEqual(["/replica", "/readiness"]);
      setLeader(M1);
      expect(await passingAfter(1)).toEqual(PATHS);
    });

    test("without a leader: the lag is unknown after one heartbeat timeout, and it is stale after two", async () => {
      const { fake, passingAfter, setLeader } = await withoutStream();
      fake.observations.clear();
      setLeader(null);
      expect(await passingAfter(0)).toEqual(PATHS);
      expect(await passingAfter(hostMs - 1)).toEqual(PATHS);
      expect(await passingAfter(1)).toEqual(["/replica", "/readiness", "/replica?stale=refuse"]);
      expect(await passingAfter(hostMs)).toEqual(["/replica", "/readiness"]);
      setLeader(M3);
      expect(await passingAfter(1)).toEqual(["/replica", "/readiness"]);
      fake.local = statusOf(M2, STANDBY);
      expect(await passingAfter(1)).toEqual(PATHS);
    });

    test("while the primary writes: the lag is known, and it becomes stale", async () => {
      const { passingAfter } = await withoutStream();
      expect(await passingAfter(0)).toContain("/replica?stale=refuse");
      expect(await passingAfter(2 * hostMs)).toEqual(["/replica", "/replica?lag=1GB"]);
    });

    test("while the leader shows that nobody writes: it keeps its readers", async () => {
      const { fake, passingAfter } = await withoutStream();
      fake.observations.clear();
      await passingAfter(0);
      expect(await passingAfter(100 * hostMs)).toEqual(PATHS);
    });
  });

  test("that sorts text differently from the primary: readers leave it only for a standby that does not", async () => {
    const problem = { database: "shop", kind: "version", name: "", why: "2.41 instead of 2.36" } as const;
    const [differs, agrees] = [{ troubles: [problem] }, { troubles: [] }];
    const codeWith = async (onPrimary: typeof differs, onOther: typeof differs) => {
      const fake = standby();
      fake.local = { ...statusOf(M2, STANDBY), databases: differs };
      const seen = { statusAtMs: 90, heardAtMs: 95, isConnected: true };
      fake.observations.set(M1, { ...seen, status: { ...statusOf(M1, PRIMARY), databases: onPrimary } });
      fake.observations.set(M3, { ...seen, status: { ...statusOf(M3, STANDBY), databases: onOther } });
      return (await codes(fake, ["/replica"]))["/replica"];
    };
    expect(await codeWith(agrees, agrees)).toBe(503);
    expect(await codeWith(agrees, differs)).toBe(200);
    expect(await codeWith(differs, agrees)).toBe(200);
  });

  test("/sync if each commit waits for it, /async if none does", async () => {
    const fake = standby();
    fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    expect(await codes(fake, ["/sync", "/quorum", "/async"])).toEqual({
      "/sync": 200,
      "/quorum": 503,
      "/async": 503,
    });
    fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [M3], k: 1 } }) });
    expect(await codes(fake, ["/sync", "/quorum", "/async"])).toEqual({
      "/sync": 503,
      "/quorum": 503,
      "/async": 200,
    });
  });
});

test("a member without a cluster is alive but not ready, and its reads answer", async () => {
  const fake = createFake();
  fake.state = null;
  expect(
    await codes(fake, ["/liveness", "/readiness", "/health", "/patroni", "/cluster", "/history"]),
  ).toEqual({
    "/liveness": 200,
    "/readiness": 503,
    "/health": 503,
    "/patroni": 200,
    "/cluster": 200,
    "/history": 200,
  });
});

test("a witness is ready without a PostgreSQL", async () => {
  const fake = createFake();
  fake.selfId = M3;
  fake.local = statusOf(M3, { kind: "witness" });
  fake.state = stateOf({ members: [memberOf(M1, "m1"), memberOf(M3, "m3", { kind: "witness" })] });
  expect(await codes(fake, ["/readiness", "/health", "/replica"])).toEqual({
    "/readiness": 200,
    "/health": 503,
    "/replica": 503,
  });
});

test("the liveness check names the loop that hangs", async () => {
  const fake = createFake({ stalledReason: () => "the member loop has not turned for 30 s" });
  expect(await codes(fake, ["/liveness"])).toEqual({ "/liveness": 503 });
});

test.each([
  ["0", 0],
  ["16kB", 16384],
  ["10MB", 10485760],
  ["1 GB", 2 ** 30],
  ["-1", null],
  ["1.5MB", 1572864],
  ["16 mb", 16777216],
  ["MB", null],
  ["10XB", null],
])("a size: %s", (text, bytes) => {
  const size = parseByteSize(text);
  expect(size.ok ? size.value : null).toBe(bytes);
});

test("every health path has a description of its 200", () => {
  expect(Object.keys(HEALTH_MEANINGS).sort()).toEqual(Object.keys(HEALTH_CHECKS).sort());
});
