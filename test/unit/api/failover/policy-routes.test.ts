import { describe, expect, test } from "bun:test";
import type { PausesDocument, TopologyDocument } from "../../../../src/api/failover/policy-documents.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { NEW_CLUSTER_CACHE } from "../../../../src/cluster/spec/spec.ts";
import { reign, SHORT_SPEC, standby } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { request as ask, living, M3, OPERATOR, observed, read, statusOf, VIEWER } from "../fixture.ts";

const integerFrom = (min: number, max: number) =>
  wording(
    "invalid-request-must-be",
    `${wording("type-integer")}${wording("invalid-request-from-to", min, max)}`,
  );

describe("PATCH /v1/topology", () => {
  test("changes what is named, and says what async costs", async () => {
    const fake = living();
    const before = await read<TopologyDocument>(await ask(fake, "GET", "/v1/topology"));
    const changed = await ask(fake, "PATCH", "/v1/topology", {
      durability: { mode: "async", maxLagBytes: 1_000 },
      timing: { profile: "lan-fast" },
      failover: { onCrash: "failover" },
    });
    expect(changed.status).toBe(200);
    const after = await read<TopologyDocument>(changed);
    expect(after.generation).toBe(before.generation + 1);
    expect(after.durability).toEqual({ mode: "async", maxLagBytes: 1_000 });
    expect(after.timing).toMatchObject({ suspectMs: 600, leaseMs: 2_400 });
    expect(after.failover).toEqual({ ...before.failover, onCrash: "failover" });
    expect(after.notice).toContain(wording("may-lose-acknowledged-commits"));
    expect(changed.headers.get("etag")).toBe(`"${after.generation}"`);
  });

  test("the patience takes the limit for disks and the lease along, unless they were set", async () => {
    const fake = living();
    const times = async (change: object) => {
      const { failover, timing } = await read<TopologyDocument>(
        await ask(fake, "PATCH", "/v1/topology", change),
      );
      return [failover.diskStallMs, timing.leaseMs, timing.isPatient];
    };
    expect(await times({ timing: { suspectMs: 10_000, isPatient: true } })).toEqual([10_000, 13_000, true]);
    expect(await times({ failover: { onCrash: "restart" } })).toEqual([10_000, 13_000, true]);
    expect(await times({ timing: { suspectMs: 20_000 } })).toEqual([20_000, 23_000, true]);
    expect(await times({ timing: { profile: "lan" } })).toEqual([3_000, 4_000, undefined]);
    expect(await times({ failover: { diskStallMs: 60_000 } })).toEqual([60_000, 4_000, undefined]);
    expect(await times({ timing: { suspectMs: 10_000, isPatient: true } })).toEqual([60_000, 63_000, true]);
    expect(await times({ timing: { leaseMs: 2_000 } })).toEqual([60_000, 2_000, true]);
  });

  test("says when the lease ends before the patience", async () => {
    const timing = { suspectMs: 10_000, isPatient: true, leaseMs: 4_000 };
    const change = { durability: { mode: "async" }, timing };
    const changed = await ask(living(), "PATCH", "/v1/topology", change);
    expect((await read<TopologyDocument>(changed)).notice).toContain(
      wording("lease-ms-stops-primary-sooner", "4 s"),
    );
  });

  test("says when one lost standby stops all writes", async () => {
    const fake = living();
    const notice = async (durability: object) =>
      (await read<TopologyDocument>(await ask(fake, "PATCH", "/v1/topology", { durability }))).notice;
    const quorum = { mode: "quorum", synchronousStandbys: 2 };
    expect(await notice({ ...quorum, onQuorumLoss: "block" })).toStartWith(
      wording("each-commit-waits-for-if", wording("all-standbys", "2")),
    );
    expect(await notice({ ...quorum, onQuorumLoss: "degrade" })).not.toContain(wording("writes-stop"));
    expect(await notice({ mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block" })).toBeNull();
  });

  test("changes who follows whom, also as a part of the whole spec", async () => {
    const fake = living();
    const set = async (upstreams: object) => {
      const answer = await ask(fake, "PATCH", "/v1/topology", { upstreams });
      if (answer.status !== 200) return (await read<ProblemDocument>(answer)).detail;
      const { members } = await read<TopologyDocument>(answer);
      return members.map(({ name, configuredUpstream }) => `${name} ${configuredUpstream}`);
    };
    expect(await set({ m3: "m2" })).toEqual(["m1 primary", "m2 primary", "m3 m2"]);
    expect(await set({ m2: "m3" })).toContain(
      wording("section-nothing-was-changed", wording("upstreams-would-follow-that-is-circle")),
    );
    expect(await set({ m2: "m3", m3: null })).toEqual(["m1 primary", "m2 m3", "m3 primary"]);
    expect(await set({ m3: "m1" })).toEqual(["m1 primary", "m2 m3", "m3 m1"]);
    expect(await set({ m2: null, m3: null })).toEqual(["m1 primary", "m2 primary", "m3 primary"]);
    expect(fake.state?.spec.replication).toBeUndefined();
    const replication = { upstreams: { m3: "m2" } };
    expect((await ask(fake, "PUT", "/v1/spec", { replication })).status).toBe(200);
    expect(fake.state?.spec.replication).toEqual(replication);
    const wrong = await ask(fake, "PUT", "/v1/spec", { replication: { upstreams: { m3: "m9" } } });
    expect((await read<ProblemDocument>(wrong)).detail).toStartWith(
      `upstreams: ${wording("there-is-no-member", "m9")}`,
    );
  });

  test("refuses a moment that a delayed standby has passed", async () => {
    const archive = { parameters: { cluster: { restore_command: "cp /wal/%f %p" } } };
    const fake = living({ spec: { ...SHORT_SPEC, postgres: archive } });
    const replayUpTo = (time: string) => {
      const late = {
        untilMs: null,
        replayedAtMs: Date.parse(time),
        knownTimeline: standby().timeline,
        upMs: 0,
      };
      fake.observations.set(M3, observed(statusOf(M3, standby({ late }))));
    };
    const delays = (until: string) => ({ delays: { m3: { ms: 3_600_000, until } } });
    replayUpTo("2027-01-31T14:03:00Z");
    for (const refused of [
      await ask(fake, "PATCH", "/v1/topology", delays("2027-01-31T14:02:00Z")),
      await ask(fake, "PUT", "/v1/spec", { replication: delays("2027-01-31T14:02:00Z") }),
    ]) {
      expect(refused.status).toBe(422);
      expect((await read<ProblemDocument>(refused)).detail).toContain(
        wording("has-replayed-up-to-already", "m3", "2027-01-31T14:03:00.000Z"),
      );
    }
    expect((await ask(fake, "PATCH", "/v1/topology", delays("2027-01-31T14:04:00Z"))).status).toBe(200);
    // A moment that is in force stands in the way of no other change.
    replayUpTo("2027-01-31T14:05:00Z");
    expect((await ask(fake, "PATCH", "/v1/topology", delays("2027-01-31T14:04:00Z"))).status).toBe(200);
  });

  test("sets a standby that replays late, and the rate of clones", async () => {
    const archive = { parameters: { cluster: { restore_command: "cp /wal/%f %p" } } };
    const fake = living({ spec: { ...SHORT_SPEC, postgres: archive } });
    const set = async (change: object, on = fake) => {
      const answer = await ask(on, "PATCH", "/v1/topology", change);
      if (answer.status !== 200) return (await read<ProblemDocument>(answer)).detail;
      const { members, cloneRateMax } = await read<TopologyDocument>(answer);
      return { delay: members.find(({ name }) => name === "m3")?.delay, cloneRateMax };
    };
    const delays = { m3: { ms: 3_600_000 } };
    const cloneRateMax = 1_048_576;
    expect(await set({ delays }, living())).toContain(wording("set-archive-command"));
    expect(await set({ delays, cloneRateMax })).toEqual({ delay: delays.m3, cloneRateMax });
    const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 } as const;
    const spec = { ...SHORT_SPEC, postgres: archive };
    const failing = living({ spec, reign: reign({ fence }) });
    expect(await set({ delays }, failing)).toContain(wording("failover-is-running"));
    const declared = await ask(failing, "PUT", "/v1/spec", { replication: { delays } });
    expect((await read<ProblemDocument>(declared)).detail).toContain(wording("failover-is-running"));
    const until = { m3: { ms: 3_600_000, until: "2027-01-31 14:03+01" } };
    expect(await set({ delays: until })).toMatchObject({ delay: { until: "2027-01-31T13:03:00.000Z" } });
    const noTime = { m3: { ms: 1_000, until: "14:03" } };
    expect(await set({ delays: noTime })).toContain(`delays.m3.until: it ${wording("is-not-time")}`);
    expect(await set({ upstreams: { m2: "m3" } })).toContain(wording("replays-wal-with-delay", "m3"));
    expect(await set({ delays: { m2: { ms: 3_600_000 } } })).toContain(wording("no-standby-would-be-left"));
    const durability = { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "block" };
    expect(await set({ durability })).toContain(wording("commit-waits-for-and-only", "2", "standbys", "1"));
    const raised = await ask(fake, "PUT", "/v1/spec", { durability });
    expect((await read<ProblemDocument>(raised)).detail).toContain(
      wording("commit-waits-for-and-only", "2", "standbys", "1"),
    );
    expect(await set({ delays: { m3: null }, cloneRateMax: null })).toEqual({
      delay: null,
      cloneRateMax: null,
    });
    expect(fake.state?.spec.replication).toBeUndefined();
  });

  test("keeps standbys warm, and stores nothing while that is off", async () => {
    const set = (on: ReturnType<typeof living>, change: object) => ask(on, "PATCH", "/v1/topology", change);
    const fake = living();
    await set(fake, { warmStandbys: true });
    expect(await read(await set(fake, { cloneRateMax: null }))).toMatchObject({ warmStandbys: true });
    await set(fake, { warmStandbys: false });
    expect(fake.state?.spec.cache).toBeUndefined();
  });

  test("keeps a new cluster's warming as it is, until somebody chooses", async () => {
    const fake = living();
    await ask(fake, "PUT", "/v1/spec", { cache: NEW_CLUSTER_CACHE });
    const shown = await read<TopologyDocument>(
      await ask(fake, "PATCH", "/v1/topology", { memberSlots: true }),
    );
    const { durability, failover, timing, cloneRateMax, warmStandbys } = shown;
    const copy = { durability, failover, timing, cloneRateMax, warmStandbys };
    expect((await ask(fake, "PATCH", "/v1/topology", copy)).status).toBe(200);
    expect([warmStandbys, fake.state?.spec.cache]).toEqual([true, NEW_CLUSTER_CACHE]);
    await ask(fake, "PATCH", "/v1/topology", { warmStandbys: true });
    expect(fake.state?.spec.cache).toEqual({ warmStandbys: true });
  });

  test("leaves the replication settings alone when a spec file turns on warm standbys", async () => {
    const fake = living();
    await ask(fake, "PATCH", "/v1/topology", { memberSlots: true });
    await ask(fake, "PUT", "/v1/spec", { cache: { warmStandbys: true } });
    expect(fake.state?.spec).toMatchObject({
      cache: { warmStandbys: true },
      replication: { memberSlots: true },
    });
  });

  test("keeps enough standbys that follow the primary", async () => {
    const fake = living();
    const durability = { mode: "quorum", synchronousStandbys: 2 };
    const answer = await ask(fake, "PATCH", "/v1/topology", { durability, upstreams: { m3: "m2" } });
    expect(answer.status).toBe(422);
    expect((await read<ProblemDocument>(answer)).detail).toContain(wording("only-would-follow-primary", "1"));
  });

  test("is refused with an outdated version, and changes nothing", async () => {
    const fake = living();
    const match = (await ask(fake, "GET", "/v1/topology")).headers.get("etag") ?? "";
    const change = { failover: { calmMs: 1_000 } };
    const first = await ask(fake, "PATCH", "/v1/topology", change, { "if-match": match });
    expect(first.status).toBe(200);
    const second = await ask(fake, "PATCH", "/v1/topology", change, { "if-match": match });
    expect([second.status, (await read<ProblemDocument>(second)).code]).toEqual([412, "stale-generation"]);
  });

  test.each([
    ["1", 200],
    ['"999", "1"', 200],
    ["*", 200],
    ["2", 412],
    ['"999", "11"', 412],
  ])("takes If-Match as RFC 9110 has it, and the bare generation: %s", async (match, status) => {
    const change = { failover: { calmMs: 1_000 } };
    const answer = await ask(living(), "PATCH", "/v1/topology", change, {
      "if-match": match,
    });
    expect(answer.status).toBe(status);
  });

  test.each([
    [{}, "minimum"],
    [
      { durability: { mode: "sometimes" } },
      `durability.mode: ${wording("api-must-be-one-of", "quorum, async")}`,
    ],
    [
      { durability: { synchronousStandbys: 1 } },
      `durability.mode: ${wording("api-must-be-one-of", "quorum, async")}`,
    ],
    [
      { durability: { mode: "async", maxLagBytes: 1, synchronousStandbys: 1 } },
      `durability.synchronousStandbys: ${wording("there-is-no-such-field")}`,
    ],
    [
      { durability: { mode: "async", maxLagBytes: -1 } },
      `durability.maxLagBytes: ${integerFrom(0, Number.MAX_SAFE_INTEGER)}`,
    ],
    [{ durability: 3 }, `durability: ${wording("is-of-another-type")}`],
    [
      { durability: { mode: "quorum", synchronousStandbys: 9, onQuorumLoss: "block" } },
      wording("is-more-than-number-of-standbys"),
    ],
    [{ timing: { suspectMs: 110 } }, "suspectMs"],
    [{ timing: { electionMsMin: 100 } }, "electionMsMin"],
    [{ timing: { leaseMs: 600 } }, "leaseMs"],
    [{ timing: { leaseMs: 100 } }, `timing.leaseMs: ${integerFrom(500, 3_600_000)} (${wording("how-long")}`],
    [{ durability: { mode: "quorum", acrossZones: true } }, wording("all-members-are-in-one")],
    [{ returnAfterMs: 0 }, `returnAfterMs: ${integerFrom(1_000, 604_800_000)}`],
    [{ failover: { onCrash: "dance" } }, ""],
    [{ weather: "fine" }, ""],
  ])("refuses %j with 422, and changes nothing", async (body, word) => {
    const fake = living();
    const answer = await ask(fake, "PATCH", "/v1/topology", body);
    expect(answer.status).toBe(422);
    if (word !== "minimum") expect((await read<ProblemDocument>(answer)).detail).toContain(word);
    expect(fake.commands).toEqual([]);
  });

  test("keeps the setting for stale reads until it is changed itself", async () => {
    const fake = living();
    const quorum = { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block" } as const;
    const patched = async (durability: object) => {
      const answer = await ask(fake, "PATCH", "/v1/topology", { durability });
      expect(answer.status).toBe(200);
      return (await read<TopologyDocument>(answer)).durability;
    };
    expect(await patched({ ...quorum, staleReads: "refuse" })).toEqual({ ...quorum, staleReads: "refuse" });
    expect(await patched({ ...quorum, onQuorumLoss: "degrade" })).toMatchObject({ staleReads: "refuse" });
    expect(await patched({ ...quorum, staleReads: "allow" })).toEqual(quorum);
    expect(await patched({ ...quorum, acrossZones: false })).toEqual(quorum);
  });

  test("keeps durability settings that are not named, and uses the defaults of a new mode", async () => {
    const fake = living();
    const patched = async (durability: object) => {
      const answer = await ask(fake, "PATCH", "/v1/topology", { durability });
      expect(answer.status).toBe(200);
      return (await read<TopologyDocument>(answer)).durability;
    };
    expect(await patched({ mode: "quorum", onQuorumLoss: "degrade" })).toEqual({
      mode: "quorum",
      synchronousStandbys: 1,
      onQuorumLoss: "degrade",
    });
    expect(await patched({ mode: "quorum", synchronousStandbys: 2 })).toMatchObject({
      onQuorumLoss: "degrade",
    });
    expect(await patched({ mode: "async" })).toEqual({ mode: "async", maxLagBytes: 16_777_216 });
    expect(await patched({ mode: "async", maxLagBytes: 9 })).toEqual({ mode: "async", maxLagBytes: 9 });
    expect(await patched({ mode: "async" })).toMatchObject({ maxLagBytes: 9 });
    expect(await patched({ mode: "quorum" })).toMatchObject({
      synchronousStandbys: 1,
      onQuorumLoss: "block",
    });
  });
});

describe("/v1/pause", () => {
  test("lists, starts and ends pauses by their reasons", async () => {
    const fake = living();
    expect(await read<PausesDocument>(await ask(fake, "GET", "/v1/pause"))).toEqual([]);
    const paused = await ask(fake, "POST", "/v1/pause", { reason: "storage" }, {}, OPERATOR);
    expect(paused.status).toBe(201);
    expect(await read<PausesDocument>(paused)).toMatchObject([{ reason: "storage" }]);
    expect((await ask(fake, "POST", "/v1/pause", { reason: "storage" })).status).toBe(409);
    expect((await ask(fake, "POST", "/v1/pause", { reason: "upgrade" })).status).toBe(201);
    const cluster = await read<{ pauses: string[] }>(await ask(fake, "GET", "/v1/cluster"));
    expect(cluster.pauses).toEqual(["storage", "upgrade"]);
    const one = await ask(fake, "DELETE", "/v1/pause?reason=storage");
    expect(await read<PausesDocument>(one)).toMatchObject([{ reason: "upgrade" }]);
    expect(await read<PausesDocument>(await ask(fake, "DELETE", "/v1/pause"))).toEqual([]);
    expect((await ask(fake, "DELETE", "/v1/pause")).status).toBe(409);
  });

  test("needs operator, and a reason", async () => {
    const fake = living();
    expect((await ask(fake, "POST", "/v1/pause", { reason: "x" }, {}, VIEWER)).status).toBe(403);
    expect((await ask(fake, "POST", "/v1/pause", { reason: "" })).status).toBe(422);
    expect((await ask(fake, "POST", "/v1/pause", {})).status).toBe(422);
  });
});
