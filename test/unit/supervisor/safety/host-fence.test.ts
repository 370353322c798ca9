/** The real sequence of waits of a pledge, new settings and a promotion, with something else happening in each of them. */

import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SeededRandom } from "../../../support/seeded-random.ts";
import { configure, FencedHost, type FenceRequest, pledge, promote } from "./fenced-host.ts";

// The histories sync thousands of times. That a sync is enough is tested in `test/unit/disk`.
const directory = mkdtempSync(join(existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "guacamole-fence-"));
afterAll(() => rmSync(directory, { recursive: true }));

const promoting = (epoch: number, needsLease = false) =>
  configure(epoch, "alone", { promotes: { needsLease } });

/** A standby that streams WAL of epoch 2. */
async function standby(): Promise<FencedHost> {
  const host = new FencedHost(directory);
  await host.finish(configure(2, "following"));
  host.calls.length = 0;
  return host;
}

async function pledgedStandby(): Promise<FencedHost> {
  const host = await standby();
  await host.finish(pledge(2));
  host.calls.length = 0;
  return host;
}

describe("a pledge", () => {
  test("ends the stream and the work of its epoch, and leaves the standby running", async () => {
    const host = await standby();
    expect(host.receives).toBe(2);
    expect((await host.send(pledge(2))).outcome).toBe("done");
    expect(host).toMatchObject({ receives: null, calls: ["abort up to 2", "cut off"], faults: [] });
    expect(host.server).not.toBeNull();
    expect(await host.finish(configure(2, "following"))).toBe("pledged");
    expect(await host.finish(promote(2))).toBe("pledged");
    expect(await host.finish(configure(2, "alone"))).toBe("done");
  });

  test("that is late succeeds, lowers nothing, and leaves the stream of a later epoch alone", async () => {
    const host = await pledgedStandby();
    await host.finish(configure(3, "following"));
    host.calls.length = 0;
    expect(await host.finish(pledge(1))).toBe("done");
    expect(host.onDisk).toMatchObject({ pledgedEpoch: 2, newestEpoch: 3 });
    expect(host).toMatchObject({ receives: 3, calls: ["abort up to 1"] });
  });

  test("holds on a full disk, and against an upstream from ALTER SYSTEM", async () => {
    const full = await standby();
    full.isDiskFull = true;
    expect(await full.finish(pledge(2))).toBe("done");
    expect(full).toMatchObject({ receives: null, faults: [] });
    expect(full.warnings).toEqual([
      ["supervisor.pledge.files-not-written", { epoch: 2, error: "Error: ENOSPC" }],
    ]);
    const altered = await standby();
    altered.alterSystem(2);
    expect(await altered.finish(pledge(2))).toBe("done");
    expect(altered).toMatchObject({ receives: null, faults: [] });
  });

  test.each([
    ["has the promote signal", (_: FencedHost) => {}],
    ["got the signal from the previous supervisor", (host: FencedHost) => host.replaceSupervisor()],
    ["is the primary", (host: FencedHost) => host.completePromotion()],
    [
      "was started as a primary by somebody else",
      (host: FencedHost) => {
        host.startServer();
        Object.assign(host, { hasStandbySignal: false, isServerUnnoticed: true });
      },
    ],
  ])("is reported only after the stop of a server that %s", async (_, change) => {
    const host = await pledgedStandby();
    await host.finish(promoting(3));
    change(host);
    const sent = await host.send(pledge(3));
    expect(sent.outcome).toBeNull();
    await host.endWait();
    expect([sent.outcome, host.server, host.mayBePrimary, host.faults]).toEqual(["done", null, false, []]);
    expect(host.warnings).toEqual([["supervisor.pledge.ends-promotion", { epoch: 3 }]]);
  });

  test("that is stored, but cannot remove the WAL receiver's key, stops the server", async () => {
    const host = await standby();
    host.isKeyUnremovable = true;
    expect(await host.finish(pledge(2))).toBe("Error: EIO");
    expect([host.onDisk.pledgedEpoch, host.server, host.receives]).toEqual([2, null, null] as never);
  });

  test("stops a server whose settings are unknown", async () => {
    const host = new FencedHost(directory);
    expect(await host.finish(pledge(1))).toBe("done");
    expect(host.server).toBeNull();
  });

  test("needs no server, but is not reported beside one that the supervisor cannot control", async () => {
    const host = await standby();
    host.stopServer();
    expect((await host.send(pledge(2))).outcome).toBe("done");
    host.hasForeignServer = true;
    expect(await host.finish(pledge(2))).toBe("running");
  });
});

describe("a promotion", () => {
  test.each([promoting(3), promote(3)])(
    "records its epoch, and then sends the signal: $kind",
    async (request) => {
      const host = await pledgedStandby();
      host.isServerUnnoticed = request.kind === "promote";
      expect(await host.finish(request)).toBe("done");
      expect(host.calls.slice(-2)).toEqual(["promotion begun", "signal"]);
      expect(host).toMatchObject({ promotedIn: 3, mayBePrimary: true, faults: [] });
    },
  );

  test("of a server that has left recovery sends no second signal", async () => {
    const host = await pledgedStandby();
    await host.finish(promoting(3));
    host.completePromotion();
    expect(await host.finish(promote(3))).toBe("done");
    expect(host.calls.filter((call) => call === "signal")).toHaveLength(1);
  });

  test("does not outlive its server", async () => {
    const host = await pledgedStandby();
    await host.finish(promoting(3));
    host.stopServer();
    host.startServer();
    expect(host.mayBePrimary).toBe(false);
  });

  test("that fails has still made its epoch the newest", async () => {
    const host = await pledgedStandby();
    expect(await host.finish(promoting(4, true))).toBe("no-lease");
    expect(await host.finish(configure(3, "following"))).toBe("stale-epoch");
    host.stopServer();
    expect(await host.finish(promote(4))).toBe("not-running");
    expect(await host.finish({ kind: "reload" })).toBe("not-running");
  });

  test("of a pledged epoch prepares nothing", async () => {
    const host = await pledgedStandby();
    expect((await host.send(promote(2))).outcome).toBe("pledged");
    host.leasedEpoch = 3;
    const sent = await host.send(promote(3, true));
    await host.send(pledge(3));
    await host.endWait();
    expect([sent.outcome, host.waits]).toEqual(["pledged", []]);
  });
});

describe("new settings", () => {
  const waitsOf = async (host: FencedHost, request: FenceRequest) => {
    const names: string[] = [];
    await host.send(request);
    for (; host.waits.length > 0; await host.endWait()) names.push(host.waits[0]?.name ?? "");
    return names;
  };

  test("prepare the WAL only for a new epoch, and begin a lease only where one is needed", async () => {
    const host = await standby();
    host.leasedEpoch = 4;
    expect(await waitsOf(host, configure(2, "following"))).toEqual(["prepare settings"]);
    expect(await waitsOf(host, configure(3, "following"))).toEqual(["prepare to follow", "prepare settings"]);
    expect(await waitsOf(host, configure(4, "alone", { needsLease: true }))).toEqual([
      "lease",
      "prepare settings",
    ]);
    expect(await waitsOf(host, promote(4, true))).toEqual(["lease", "prepare promotion"]);
    expect(host.sent.map(({ outcome }) => outcome)).toEqual(Array(5).fill("done"));
  });

  test("end the stream only with their reload, and only if they have no upstream", async () => {
    const host = await standby();
    await host.finish(configure(2, "alone", { reloads: undefined }));
    expect(host).toMatchObject({ receives: 2, calls: [] });
    await host.finish({ kind: "reload" });
    expect(host).toMatchObject({ receives: null, calls: ["reloaded"] });
  });

  test("with an upstream, or unknown ones, are reloaded without ending the stream", async () => {
    for (const host of [await standby(), new FencedHost(directory)]) {
      expect(await host.finish({ kind: "reload" })).toBe("done");
      expect(host.terminations).toBe(0);
    }
  });

  test("F1: wait for the request before them, so that the last one wins", async () => {
    const host = await standby();
    await host.send(configure(2, "following"));
    await host.send(configure(2, "alone"));
    expect(host.waits).toHaveLength(1);
    while (host.waits.length > 0) await host.endWait(host.waits.length - 1);
    expect(host).toMatchObject({ stored: { settings: { upstream: null } }, faults: [] });
  });

  test("with an upstream are refused to a primary before anything is prepared, and others are not", async () => {
    const host = await pledgedStandby();
    await host.finish(promoting(3));
    expect((await host.send(configure(3, "following"))).outcome).toBe("running");
    expect(await host.finish(configure(3, "alone"))).toBe("done");
  });
});

describe("a request is checked again after its last wait", () => {
  const setting = (fields: Partial<FencedHost>) => (host: FencedHost) => Object.assign(host, fields);

  test.each<[string, FenceRequest, (host: FencedHost) => unknown, string]>([
    [
      "F6: settings, for the lease",
      configure(3, "alone", { needsLease: true }),
      setting({ leasedEpoch: null }),
      "no-lease",
    ],
    [
      "F1: settings, for a newer member process",
      configure(3, "alone"),
      (host) => host.replaceMember(),
      "unavailable",
    ],
    [
      "F1: settings, for a restart in place",
      configure(3, "alone"),
      setting({ isRestarting: true }),
      "unavailable",
    ],
    [
      "F1: settings, for a clone",
      configure(3, "following"),
      setting({ isReplacingData: true }),
      "unavailable",
    ],
    [
      "F2: an upstream, for a promotion",
      configure(3, "following"),
      setting({ hasStandbySignal: false }),
      "running",
    ],
    ["F5: an upstream, for a pledge", configure(3, "following"), (host) => host.send(pledge(3)), "pledged"],
    ["F5: a promotion, for a pledge", promote(3), (host) => host.send(pledge(3)), "pledged"],
    ["F6: a promotion, for the lease", promote(3, true), setting({ leasedEpoch: null }), "no-lease"],
  ])("%s", async (_, request, happen, refusal) => {
    const host = await pledgedStandby();
    host.leasedEpoch = 3;
    const sent = await host.send(request);
    while (!/^prepare (settings|promotion)$/.test(host.waits[0]?.name ?? expect.unreachable()))
      await host.endWait();
    await happen(host);
    await host.endWait();
    expect(sent.outcome).toBe(refusal);
    expect(host).toMatchObject({ stored: { epoch: 2 }, promotedIn: null, faults: [] });
  });
});

describe("in seeded histories", () => {
  const SEEDS = 400;

  const ACCIDENTS: Readonly<Record<string, (host: FencedHost) => void>> = {
    "the supervisor is killed": (host) => host.replaceSupervisor(),
    "the member is replaced": (host) => host.replaceMember(),
    "the lease ends": (host) => Object.assign(host, { leasedEpoch: null }),
    "a restart in place begins": (host) => Object.assign(host, { isRestarting: true }),
    "a clone begins": (host) => Object.assign(host, { isReplacingData: true }),
    "the promotion completes": (host) => host.completePromotion(),
    "the server exits": (host) => host.stopServer(),
  };

  /** Each request that a member can make about an epoch. */
  const requestsOf = (epoch: number): readonly FenceRequest[] => [
    pledge(epoch),
    configure(epoch, "following"),
    configure(epoch, "alone"),
    configure(epoch, "alone", { needsLease: true }),
    ...[false, true].flatMap((needsLease) => [promoting(epoch, needsLease), promote(epoch, needsLease)]),
  ];

  /**
   * Plays the seed's history, and disturbs its last request in the wait with that number.
   * @returns null if the request has fewer waits.
   */
  async function play(seed: number, waitNumber: number, disturbance: "request" | "power cut" | "accident") {
    const random = new SeededRandom(seed);
    const below = (count: number) => random.integer(0, count - 1);
    const pick = <T>(all: readonly T[]) => all[below(all.length)] as T;
    const host = await pick([standby, pledgedStandby, pledgedStandby])();
    host.leasedEpoch = pick([3, 3, 4]);
    if (below(3) === 0) await host.finish(pick(requestsOf(3)));
    await host.send(pick(requestsOf(pick([3, 3, 4]))));
    for (let count = 0; count < waitNumber; count += 1) await host.endWait();
    if (host.waits.length === 0) return null;
    if (disturbance === "power cut") host.cutPower();
    if (disturbance === "accident") pick(Object.values(ACCIDENTS))(host);
    const earlierWaits = [...host.waits];
    const second = await host.send(pick(requestsOf(pick([2, 3, 3, 4]))));
    if (second.request.kind === "pledge") {
      // A pledge queues behind nothing, so it must end although the earlier waits stay open.
      if (host.waits.length > earlierWaits.length) await host.endWait(earlierWaits.length);
      if (second.outcome !== "done") host.faults.push("a pledge succeeds at once");
    }
    while (host.waits.length > 0) await host.endWait(below(host.waits.length));
    host.cutPower();
    return host;
  }

  test.each(["request", "power cut", "accident"] as const)(
    "F1 to F6 hold with a second request in each wait, after: %s",
    async (disturbance) => {
      const outcomes = new Set<string | null>();
      const faults = new Map<string, string>();
      for (let seed = 1; seed <= SEEDS; seed += 1)
        for (let waitNumber = 0; ; waitNumber += 1) {
          const host = await play(seed, waitNumber, disturbance);
          if (host === null) break;
          for (const fault of host.faults) faults.set(fault, `seed ${seed}, wait ${waitNumber}`);
          for (const { outcome } of host.sent) outcomes.add(outcome);
        }
      expect(Object.fromEntries(faults)).toEqual({});
      // The histories must contain what they are about.
      expect([...outcomes]).toEqual(expect.arrayContaining(["done", "pledged", "stale-epoch", "no-lease"]));
    },
  );
});
