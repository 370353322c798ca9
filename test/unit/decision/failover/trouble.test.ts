/** What the leader does about a primary in trouble, beyond a crash and silence: each line a situation and its decision. */
import { describe, expect, test } from "bun:test";
import type { DiskStatus, HealthCheckStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import type { Fence } from "../../../../src/cluster/safety/epoch-state.ts";
import { type ClusterSpec, DEFAULT_FAILOVER } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import type { ClusterDecision } from "../../../../src/decision/cluster-decision.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { crashLoop } from "../../../../src/decision/failover/crash-loop.ts";
import { REASONS, type Reason } from "../../../../src/decision/reasons.ts";
import { leaseEndMs } from "../../../../src/decision/safety/lease.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  type Seen,
  SHORT_SPEC,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const STATE = clusterState();
const WORKS: HealthCheckStatus = {
  connectionFailingMs: null,
  writeFailingMs: null,
  postmasterStoppedMs: null,
  detail: null,
};
const DISK: DiskStatus = {
  place: "data",
  lastSyncMs: 1,
  pendingMs: null,
  freeBytes: 10 ** 9,
  totalBytes: 10 ** 10,
  isFull: false,
};
const STANDBYS = { m2: { postgres: standby() }, m3: { postgres: standby() } };
const MUTE = { kind: "unresponsive", detail: "no answer" } as const;

function primaryWith(more: Seen["more"], postgres: Seen["postgres"] = primary(1, ["m2", "m3"])): Seen {
  return { postgres, more: { checks: WORKS, disks: [DISK], ...more } };
}

function say(decision: ClusterDecision): string {
  const name = (memberId: string) => `m${Number(memberId.slice(-12))}`;
  if (decision.kind === "hold") return `hold ${decision.reason}`;
  if (decision.kind === "transfer-leadership") return `transfer to ${name(decision.to)}`;
  if (decision.kind === "ask-hand-over") return `ask ${name(decision.question.primaryId)}`;
  const { change } = decision;
  if (change.kind === "fence") return `fence ${change.reason}`;
  if (change.kind === "appoint") {
    const rule = change.cohort.isLeased === true ? "leased" : `any ${change.cohort.k}`;
    return `appoint ${name(change.memberId)} ${rule}${change.loss === undefined ? "" : " with a loss"}`;
  }
  if (change.kind === "change-cohort") {
    const { isLeased, k, standbyIds } = change.cohort;
    return isLeased === true ? "cohort leased" : `cohort any ${k} of ${standbyIds.map(name).join(",")}`;
  }
  return change.kind === "record-phase" ? `record ${change.phase}` : change.kind;
}

/** m1 leads, and nobody could lead in its place. */
const ALONE = { selfId: id("m1"), voterIds: [id("m1")] };

const decide = (
  state: ClusterState,
  seen: Readonly<Record<string, Seen>>,
  extra: Partial<ClusterView> = {},
) => say(decideCluster(clusterView(state, seen, extra)));

describe("a primary that is heard, but in trouble", () => {
  const stopped = { postmasterState: "stopped", checks: { ...WORKS, postmasterStoppedMs: 1_000 } } as const;
  const stalled = { disks: [{ ...DISK, pendingMs: 3_500 }] };
  const full = { disks: [{ ...DISK, place: "wal", isFull: true }] } as const;
  const closed = { checks: { ...WORKS, connectionFailingMs: 4_500, detail: "a new connection: refused" } };
  const dumb = { checks: { ...WORKS, writeFailingMs: 4_500 } };
  const hindered = (forMs: number | null) =>
    ({ checks: { ...WORKS, hindrance: forMs === null ? null : { sign: "waits" as const, forMs } } }) as const;
  const short = { checks: { ...WORKS, connectionFailingMs: 1_500, writeFailingMs: 1_500 } };

  test.each([
    ["whose postmaster is stopped", primaryWith(stopped), "fence postmaster-frozen"],
    ["all of whose processes are stopped", primaryWith(stopped, MUTE), "fence postmaster-frozen"],
    [
      "that is stopped, but only just",
      primaryWith({ postmasterState: "stopped", checks: { ...WORKS, postmasterStoppedMs: 100 } }),
      "hold steady",
    ],
    [
      "whose disk stands still, while it works",
      primaryWith({ ...stalled, ...hindered(null) }),
      "hold disk-stalled",
    ],
    [
      "whose disk has hindered it for a moment",
      primaryWith({ ...stalled, ...hindered(2_999) }),
      "hold disk-stalled",
    ],
    [
      "whose disk has hindered it for long",
      primaryWith({ ...stalled, ...hindered(3_000) }),
      "fence disk-stalled",
    ],
    [
      "whose disk stands still, and that hangs",
      primaryWith({ ...stalled, ...hindered(3_000) }, MUTE),
      "fence disk-stalled",
    ],
    ["whose disk is full, while it works", primaryWith({ ...full, ...hindered(null) }), "hold steady"],
    [
      "whose full disk has hindered it for a moment",
      primaryWith({ ...full, ...hindered(2_999) }),
      "hold steady",
    ],
    [
      "whose full disk has hindered it for long",
      primaryWith({ ...full, ...hindered(3_000) }),
      "fence disk-full",
    ],
    ["that reports no tests, and whose disk stands still", primaryWith(stalled), "fence disk-stalled"],
    ["that reports no tests, and whose disk is full", primaryWith(full), "fence disk-full"],
    ["that takes no new connections", primaryWith(closed), "fence not-taking-connections"],
    ["that writes nothing", primaryWith(dumb), "fence writes-stalled"],
    ["that is slow for a moment", primaryWith(short), "hold steady"],
    ["that is slow to answer its member", primaryWith({}, MUTE), "hold primary-not-answering"],
  ] as const)("%s", (_, seen, expected) => {
    expect(decide(STATE, { m1: seen, ...STANDBYS })).toBe(expected);
  });

  describe.each([
    ["does not answer", MUTE],
    [
      "cannot be seen, since its supervisor hangs",
      { kind: "unknown", detail: wording("cannot-say-whether-its-postgresql") },
    ],
  ] as const)("with a PostgreSQL that %s", (_, postgres) => {
    const apart = { postgres: standby({ walReceiver: null }) };
    const unseen = primaryWith({ unansweredMs: 1_100, disks: [] }, postgres);

    test("is judged by its standbys, after the time limit for silence", () => {
      expect(decide(STATE, { m1: unseen, m2: apart, m3: apart })).toBe("fence primary-not-answering");
      const before = primaryWith({ unansweredMs: 900, disks: [] }, postgres);
      expect(decide(STATE, { m1: before, m2: apart, m3: apart })).toBe("hold primary-not-answering");
    });

    test("is never replaced for that alone while a standby streams", () => {
      const seen = {
        m1: primaryWith({ unansweredMs: 60_000 }, postgres),
        m2: apart,
        m3: { postgres: standby() },
      };
      expect(decide(STATE, seen)).toBe("hold primary-not-answering");
    });
  });

  test("stays if nobody could take over, and the trouble is named (F10)", () => {
    const tags = { failoverPriority: 0, isNoFailover: true };
    const members = [member("m1"), member("m2", { tags }), member("m3", { tags })];
    const seen = { m1: primaryWith(stalled), ...STANDBYS };
    const decision = decideCluster(clusterView({ ...STATE, members }, seen));
    expect(decision).toMatchObject({ kind: "hold", reason: "disk-stalled" });
    expect(decision.kind === "hold" ? decision.detail : "").toContain(
      wording("no-other-member-could-follow"),
    );
  });

  test("stays if the other members have the same trouble", () => {
    const sick = { postgres: standby(), more: full };
    expect(decide(STATE, { m1: primaryWith(full), m2: sick, m3: sick })).toBe("hold disk-full");
  });

  test("can still add a standby to its cohort", () => {
    const lonely = clusterState({ reign: reign({ cohort: cohort(1, "m3") }) });
    const rule = primary(1, ["m3"]);
    const postgres = { ...primary(1, ["m2", "m3"]), synchronous: rule.synchronous };
    const m3 = { postgres: standby(), silentMs: 5_000 };
    const seen = { m1: primaryWith(full, postgres), m2: { postgres: standby() }, m3 };
    expect(decide(lonely, seen)).toBe("cohort any 1 of m2,m3");
  });

  test("is replaced if commits wait although the standbys run", () => {
    const postgres = primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 3_500 });
    const apart = { postgres: standby({ walReceiver: null }) };
    expect(decide(STATE, { m1: primaryWith({}, postgres), m2: apart, m3: apart })).toBe(
      "fence commits-stalled",
    );
  });

  describe("that no standby reaches, and on which no commit waits", () => {
    const idle = {
      ...primary(1, ["m2", "m3"]),
      standbys: [],
      commitWaitMs: null,
      isEstablished: true,
    } as const;
    const unfed = (unfedMs: number, reason = "connecting") => ({
      postgres: standby({ walReceiver: null, unfedMs }),
      more: { reason },
    });
    const verdict = (seen: Readonly<Record<string, Seen>>, state = STATE) =>
      decide(state, { m1: primaryWith({}, idle), m2: unfed(3_000), m3: unfed(3_000), ...seen });

    test("is replaced once all have tried for the patience", () => {
      expect(verdict({})).toBe("fence commits-stalled");
      expect(verdict({ m3: unfed(2_999) })).toStartWith("hold");
    });

    test("is replaced also while its supervisor waits for a disk", () => {
      const unknown = { kind: "unknown", detail: "no answer", bySql: idle } as const;
      expect(verdict({ m1: primaryWith({}, unknown) })).toBe("fence commits-stalled");
    });

    test("stays just after a slow promotion, during which they could only try in vain", () => {
      const { isEstablished: _, ...young } = idle;
      expect(verdict({ m1: primaryWith({}, young) })).toStartWith("hold");
    });

    test("stays once it hears a standby again, whatever that one has said last", () => {
      const heard = { ...idle, standbys: primary(1, ["m2"]).standbys };
      expect(verdict({ m1: primaryWith({}, heard) })).not.toStartWith("fence");
    });

    test("stays while a standby is busy with something else, and may yet get through", () => {
      expect(verdict({ m3: unfed(60_000, "fetching-wal") })).toStartWith("hold");
    });

    test("stays, even with a commit that waits, while a diverged standby waits for its checkpoint", () => {
      const waiting = unfed(60_000, "waiting-for-primary");
      const m1 = primaryWith({}, { ...idle, commitWaitMs: 60_000 });
      expect(verdict({ m1, m2: waiting, m3: waiting })).toStartWith("hold");
    });

    test("stays if it keeps them out itself, because it is full", () => {
      const refusal = { cause: "full", why: "no connection is left", forMs: 60_000 } as const;
      expect(verdict({ m1: primaryWith({ checks: { ...WORKS, refusal } }, idle) })).toStartWith("hold");
    });

    test("stays where commits need no standby", () => {
      const alone = { ...idle, synchronous: { names: "", sinceLsn: lsn(0) } };
      const state = clusterState({ reign: reign({ cohort: cohort(0, "m2", "m3") }) });
      expect(verdict({ m1: primaryWith({}, alone) }, state)).not.toStartWith("fence");
    });
  });

  test("is not replaced if its standbys receive nothing because it has removed their WAL", () => {
    const postgres = primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 3_500, walFromLsn: lsn(500) });
    const behind = { postgres: standby({ walReceiver: null, receivedLsn: lsn(499) }) };
    expect(decide(STATE, { m1: primaryWith({}, postgres), m2: behind, m3: behind })).toStartWith("hold");
  });

  test("leaves in the history what was seen, and for how long", () => {
    const decision = decideCluster(clusterView(STATE, { m1: primaryWith(stopped), ...STANDBYS }));
    expect(decision).toMatchObject({
      change: { kind: "fence", detectionMs: 1_000, evidence: [expect.stringContaining("stopped")] },
    });
  });
});

describe("a synchronous standby that could not pledge now", () => {
  const hangs = {
    postgres: { kind: "unknown", detail: "no answer" },
    more: { unansweredMs: 3_000 },
  } as const;
  const noRoom = {
    postgres: standby(),
    more: { disks: [{ ...DISK, place: "state", isFull: true }] },
  } as const;
  const stuck = {
    postgres: standby(),
    more: { disks: [{ ...DISK, place: "state", pendingMs: 9_000 }] },
  } as const;
  const m1 = primaryWith({});
  const only = (...names: string[]) => clusterState({ reign: reign({ cohort: cohort(1, ...names) }) });
  const ruledBy = (...names: string[]) => {
    const { synchronous } = primary(1, names);
    return primaryWith({}, { ...primary(1, ["m2", "m3"]), synchronous });
  };

  test.each([
    ["its supervisor hangs", hangs],
    ["its disk is full", noRoom],
    ["its disk stands still", stuck],
  ])("leaves the cohort while there are enough others, and stays outside (%s)", (_, m2) => {
    expect(decide(STATE, { m1, m2, m3: { postgres: standby() } })).toBe("cohort any 1 of m3");
    expect(decide(only("m3"), { m1: ruledBy("m3"), m2, m3: { postgres: standby() } })).toBe("hold steady");
    expect(decide(only("m3"), { m1: ruledBy("m3"), ...STANDBYS })).toBe("cohort any 1 of m2,m3");
  });

  test("stays if there is no other", () => {
    const m3 = { postgres: standby(), silentMs: 60_000 };
    expect(decide(STATE, { m1, m2: hangs, m3: hangs })).toBe("hold steady");
    expect(decide(only("m3"), { m1: ruledBy("m3"), m2: hangs, m3 })).toBe("cohort any 1 of m2,m3");
  });

  test("is not replaced after a moment of silence", () => {
    const m2 = { ...hangs, more: { unansweredMs: 500 } };
    expect(decide(STATE, { m1, m2, m3: { postgres: standby() } })).toBe("hold steady");
  });
});

test("commits still wait if only a standby with the tag no-sync is left", () => {
  const tags = { failoverPriority: 0, isNoFailover: false, isNoSync: true };
  const members = [member("m1"), member("m2"), member("m3", { tags })];
  const state = { ...clusterState({ reign: reign({ cohort: cohort(1, "m2") }) }), members };
  const { synchronous } = primary(1, ["m2"]);
  const m1 = primaryWith({}, { ...primary(1, ["m3"]), synchronous });
  const m2 = { postgres: standby(), silentMs: 60_000 };
  expect(decide(state, { m1, m2, m3: { postgres: standby() } })).toBe("hold quorum-lost");
});

describe("a failover is held", () => {
  const dead = { m1: { postgres: { kind: "absent" } }, ...STANDBYS } as const;

  test("by a pause, with its reason", () => {
    const pauses = [{ reason: "storage is being moved", by: "ann", atMs: 0 }];
    const decision = decideCluster(clusterView({ ...STATE, pauses }, dead));
    expect(decision).toMatchObject({ kind: "hold", reason: "paused", detail: "storage is being moved" });
  });

  describe("by a crash loop", () => {
    /** Each primary crashes after 2 s, and the next comes as soon as the leader allows. @returns each hold, and the loop's age before it. */
    const loop = (count: number) => {
      const holds: { readonly ageMs: number; readonly heldMs: number }[] = [];
      let [failovers, ageMs] = [[record(1, 0)], 0];
      for (let number = 2; number <= count; number += 1) {
        const decision = decideCluster(
          clusterView({ ...STATE, failovers }, dead, { reignSinceMs: NOW_MS - 2_000 }),
        );
        const untilMs = crashLoop(
          clusterView({ ...STATE, failovers }, dead, { reignSinceMs: NOW_MS - 2_000 }),
        )?.untilMs;
        const heldMs = Math.max(0, (untilMs ?? NOW_MS) - NOW_MS);
        expect(say(decision)).toBe(heldMs > 0 ? "hold crash-loop" : "fence postmaster-died");
        holds.push({ ageMs, heldMs });
        ageMs += 2_000 + heldMs;
        failovers = [...failovers.slice(-49), record(number, ageMs)];
      }
      return holds;
    };

    test("for a tenth of its time at most, so that the outage ends soon after its cause", () => {
      for (const { ageMs, heldMs } of loop(150)) expect(heldMs).toBeLessThanOrEqual(ageMs / 10);
    });

    test("so that one which never ends makes a tenth of the timelines that it would without holds", () => {
      expect(loop(150).at(-1)?.ageMs).toBeGreaterThan(10 * 150 * 2_000);
    });
  });

  test("not by failovers with time between them, or on request", () => {
    const apart = Array.from({ length: 6 }, (_, at) => record(at + 1, at * 60_000));
    expect(decide({ ...STATE, failovers: apart }, dead)).toBe("fence postmaster-died");
    const asked = Array.from({ length: 6 }, (_, at) => record(at + 1, at * 100, "switchover"));
    expect(decide({ ...STATE, failovers: asked }, dead)).toBe("fence postmaster-died");
  });

  test("soon after an automatic failover, until the silence has lasted twice as long", () => {
    const recent = { ...STATE, failovers: [record(1, 0)] };
    const silent = (silentMs: number) => ({
      m1: { postgres: primary(1, ["m2", "m3"]), silentMs },
      m2: { postgres: standby({ walReceiver: null }) },
      m3: { postgres: standby({ walReceiver: null }) },
    });
    const flapping = { lastFenceSinceMs: NOW_MS - 3_000 };
    expect(decide(recent, silent(1_500), flapping)).toBe("hold primary-silent");
    expect(decide(recent, silent(2_100), flapping)).toBe("fence member-lost");
    expect(decide(recent, silent(1_500), { lastFenceSinceMs: NOW_MS - 60_000 })).toBe("fence member-lost");
  });
});

describe("an epoch under a lease", () => {
  const async: ClusterSpec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 100 } };
  const LEASED = { standbyIds: [], k: 0, isLeased: true } as const;
  const leased = clusterState({ spec: async, reign: reign({ cohort: LEASED }) });
  const fence: Fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  const fenced = { ...leased, reign: reign({ cohort: LEASED, fence }) };
  const pledged = (at: number): Seen => ({
    postgres: pledgedStandby(at),
    promises: { pledgedEpoch: epoch(1) },
  });
  const gone: Seen = { postgres: primary(0, ["m2", "m3"]), silentMs: 5_000 };
  const stopped: Seen["postgres"] = {
    kind: "stopped",
    systemIdentifier: "7000000000000000001",
    timeline: timeline(2),
    checkpointLsn: lsn(60),
    isClean: false,
  };
  const both = { m2: pledged(100), m3: pledged(90) };

  test("ends with the lease, and not before (F6)", () => {
    const view = { leaseUntilMs: NOW_MS + 1, fenceSinceMs: NOW_MS - 2_000 };
    expect(decide(fenced, { m1: gone, ...both }, view)).toBe("hold waiting-for-lease-end");
    expect(decide(fenced, { m1: gone, ...both }, { ...view, leaseUntilMs: NOW_MS })).toBe(
      "appoint m2 leased with a loss",
    );
  });

  test("does not end while a silent primary still streams: only the end of its lease or an operator ends it (F6)", () => {
    const seen = { m1: gone, ...STANDBYS };
    expect(decide(leased, seen, { leaseUntilMs: NOW_MS + 1 })).toBe("hold waiting-for-lease-end");
    expect(decide(leased, seen, { leaseUntilMs: NOW_MS })).toBe("hold primary-outlives-lease");
    const lost = { postgres: standby({ walReceiver: null }) };
    expect(decide(leased, { m1: gone, m2: lost, m3: lost })).toBe("fence member-lost");
  });

  const endedFor = (reason: string) => ({
    ...leased,
    reign: reign({ cohort: LEASED, fence: { ...fence, reason } }),
  });

  test("ends with the primary, once that has stopped and pledged", () => {
    const view = { leaseUntilMs: NOW_MS + 10_000, fenceSinceMs: NOW_MS - 2_000 };
    const m1: Seen = { postgres: stopped, promises: { pledgedEpoch: epoch(1) } };
    const stalled = endedFor("disk-stalled");
    expect(decide(stalled, { m1, ...both }, view)).toBe("appoint m2 leased with a loss");
    const unpledged = { ...m1, promises: { pledgedEpoch: epoch(0) } };
    expect(decide(stalled, { m1: unpledged, ...both }, view)).toBe("hold waiting-for-lease-end");
  });

  test.each(["postmaster-died", "member-gone", "member-lost"])(
    "gives a primary that was gone time to come back with everything: %s",
    (reason) => {
      const ended = endedFor(reason);
      const m1: Seen = { postgres: stopped, promises: { pledgedEpoch: epoch(1) } };
      const early = { fenceSinceMs: NOW_MS - 500 };
      expect(decide(ended, { m1, ...both }, early)).toBe("hold primary-restarting");
      const back: Seen = { postgres: pledgedStandby(120), promises: { pledgedEpoch: epoch(1) } };
      expect(decide(ended, { m1: back, ...both }, early)).toBe("appoint m1 leased");
      const late = { fenceSinceMs: NOW_MS - DEFAULT_FAILOVER.restartMsMax };
      expect(decide(ended, { m1, ...both }, late)).toBe("appoint m2 leased with a loss");
      expect(decide(ended, { m1: gone, ...both }, { fenceSinceMs: NOW_MS - 4_500 })).toBe(
        "appoint m2 leased with a loss",
      );
      const policy = { ...async, failover: { ...DEFAULT_FAILOVER, onCrash: "failover" } } as const;
      expect(decide({ ...ended, spec: policy }, { m1, ...both }, { fenceSinceMs: NOW_MS - 2_000 })).toBe(
        "appoint m2 leased with a loss",
      );
    },
  );

  test("gives standbys that are heard a moment to pledge, so that the most advanced takes over", () => {
    const seen = { m1: gone, m2: pledged(100), m3: { postgres: standby() } };
    expect(decide(fenced, seen, { fenceSinceMs: NOW_MS - 100 })).toBe("hold standbys-pledging");
    expect(decide(fenced, seen, { fenceSinceMs: NOW_MS - 4_500 })).toBe("appoint m2 leased with a loss");
  });

  test("is not continued by a member whose timeline only has the primary's number, however much WAL it has", () => {
    const view = { primaryLsn: lsn(110), fenceSinceMs: NOW_MS - 5_000 };
    const other = { pledgedEpoch: epoch(1), walEpoch: epoch(0), timelines: [] };
    const alien: Seen = { postgres: pledgedStandby(109), promises: other };
    const silent: Seen = { postgres: standby(), silentMs: 9_000 };
    expect(decide(fenced, { m1: gone, m2: alien, m3: silent }, view)).toStartWith("hold");
    expect(decide(fenced, { m1: gone, m2: alien, m3: pledged(100) }, view)).toBe(
      "appoint m3 leased with a loss",
    );
  });

  test("is not continued by a member that lacks more than may be lost, unless an operator accepts it", () => {
    const view = { primaryLsn: lsn(500), fenceSinceMs: NOW_MS - 2_000 };
    expect(decide(fenced, { m1: gone, ...both }, view)).toBe("hold successor-too-far-behind");
    const acceptedLoss = {
      epoch: epoch(1),
      memberId: id("m2"),
      position: { timeline: timeline(2), lsn: lsn(100) },
      expiresAtMs: NOW_MS + 1,
      by: "ann",
    };
    expect(decide({ ...fenced, acceptedLoss }, { m1: gone, ...both }, view)).toBe(
      "appoint m2 leased with a loss",
    );
    const expired = { ...acceptedLoss, expiresAtMs: NOW_MS - 1 };
    expect(decide({ ...fenced, acceptedLoss: expired }, { m1: gone, ...both }, view)).toBe(
      "hold successor-too-far-behind",
    );
  });

  test("keeps the commits of the quorum rule while durability changes to async", () => {
    const entering = reign({ cohort: cohort(1, "m2", "m3"), pendingCohort: LEASED, fence });
    const view = { leaseUntilMs: 0, fenceSinceMs: NOW_MS - 2_000 };
    const one = { m1: gone, m2: pledged(90), m3: { postgres: standby(), silentMs: 5_000 } };
    expect(decide({ ...leased, reign: entering }, one, view)).toBe("hold waiting-for-pledges");
    const noFailover = member("m3", { tags: { failoverPriority: 0, isNoFailover: true } });
    const members = [member("m1"), member("m2"), noFailover];
    const behind = { m1: gone, m2: pledged(90), m3: pledged(100) };
    expect(decide({ ...leased, members, reign: entering }, behind, view)).toBe(
      "hold most-advanced-not-eligible",
    );
  });

  test("starts and ends through the cohort, and is settled once the supervisor holds the lease", () => {
    const quorum = clusterState({ spec: async });
    const healthy = { m1: primaryWith({}), ...STANDBYS };
    expect(decide(quorum, healthy)).toBe("cohort leased");
    const pending = { ...quorum, reign: reign({ pendingCohort: LEASED }) };
    const alone = primary(0, ["m2", "m3"], { synchronous: { names: "", sinceLsn: lsn(90) } });
    expect(decide(pending, { m1: primaryWith({}, alone), ...STANDBYS })).toBe("hold cohort-settling");
    const lease = { epoch: epoch(1), remainingMs: 2_000 };
    expect(decide(pending, { m1: primaryWith({ lease }, alone), ...STANDBYS })).toBe("settle-cohort");
    const back = { ...leased, spec: SHORT_SPEC };
    expect(decide(back, { m1: primaryWith({ lease }, alone), ...STANDBYS })).toBe("cohort any 1 of m2,m3");
  });

  test("may have a lease until the last grant ends, also that of a former leader", () => {
    expect(leaseEndMs(1_000, null, 3_000)).toBe(1_000 + 3_060);
    expect(leaseEndMs(1_000, 9_000, 3_000)).toBe(9_000 + 3_060);
    expect(leaseEndMs(9_000, 1_000, 3_000)).toBe(9_000 + 3_060);
  });
});

describe("an epoch with quorum durability that refuses stale reads", () => {
  const spec: ClusterSpec = {
    ...SHORT_SPEC,
    durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block", staleReads: "refuse" },
  };
  const fence: Fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  const state = { ...STATE, spec, reign: reign({ fence }) };
  const pledged: Seen = { postgres: pledgedStandby(100), promises: { pledgedEpoch: epoch(1) } };
  const gone: Seen = { postgres: primary(1, ["m2", "m3"]), silentMs: 5_000 };

  test("has a successor only after the end of the lease, or after the primary has stopped", () => {
    const seen = { m1: gone, m2: pledged, m3: pledged };
    expect(decide(state, seen, { leaseUntilMs: NOW_MS + 1 })).toBe("hold waiting-for-lease-end");
    expect(decide(state, seen, { leaseUntilMs: NOW_MS })).toStartWith("appoint m2");
    const stopped: Seen = { postgres: pledgedStandby(90), promises: { pledgedEpoch: epoch(1) } };
    expect(decide(state, { ...seen, m1: stopped }, { leaseUntilMs: NOW_MS + 1 })).toStartWith("appoint m2");
  });

  test("still needs its pledges, with or without a lease", () => {
    const one = { m1: gone, m2: pledged, m3: { postgres: standby(), silentMs: 5_000 } };
    expect(decide(state, one, { leaseUntilMs: 0 })).toBe("hold waiting-for-pledges");
  });

  test("keeps its lease although an operator accepts a loss, which does not include reads (F6)", () => {
    const position = { timeline: timeline(2), lsn: lsn(100) };
    const taken = { epoch: epoch(1), memberId: id("m2"), position, expiresAtMs: NOW_MS + 1, by: "ann" };
    const one = { m1: gone, m2: pledged, m3: { postgres: standby(), silentMs: 5_000 } };
    const accepted = { ...state, acceptedLoss: taken };
    expect(decide(accepted, one, { leaseUntilMs: NOW_MS + 1 })).toBe("hold waiting-for-lease-end");
    expect(decide(accepted, one, { leaseUntilMs: NOW_MS })).toBe("appoint m2 any 1 with a loss");
  });
});

describe("an accepted loss with quorum durability", () => {
  test("appoints the shown member although others may have more, and says so", () => {
    const acceptedLoss = {
      epoch: epoch(1),
      memberId: id("m2"),
      position: { timeline: timeline(2), lsn: lsn(100) },
      expiresAtMs: NOW_MS + 1,
      by: "ann",
    };
    const fence: Fence = { reason: "loss-accepted", preferredId: id("m2"), fencedAtWallMs: 0 };
    const state = { ...STATE, reign: reign({ fence }), acceptedLoss };
    const m2: Seen = { postgres: pledgedStandby(100), promises: { pledgedEpoch: epoch(1) } };
    const seen = {
      m1: { postgres: standby(), silentMs: 9_000 },
      m2,
      m3: { postgres: standby(), silentMs: 9_000 },
    };
    expect(decide(state, seen)).toBe("appoint m2 any 1 with a loss");
    expect(decide({ ...state, acceptedLoss: null }, seen)).toBe("hold waiting-for-pledges");
    const shorter = { ...m2, postgres: pledgedStandby(99) };
    expect(decide(state, { ...seen, m2: shorter })).toBe("hold waiting-for-pledges");
  });
});

describe("commits that would wait", () => {
  const degrading: ClusterSpec = {
    ...SHORT_SPEC,
    durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" },
  };
  const two = {
    members: [member("m1"), member("m2")],
    reign: reign({ cohort: cohort(1, "m2") }),
    spec: degrading,
  };
  const waiting = (stuckMs: number) =>
    primary(1, ["m2"], {
      commitWaitMs: 450,
      standbys: [
        {
          pid: 1,
          name: "guacamole:m2",
          state: "streaming",
          flushedLsn: lsn(50),
          replayedLsn: lsn(50),
          syncState: "quorum",
          stuckMs,
        },
      ],
    });

  test("do not wait for a stalled standby, if fewer may acknowledge", () => {
    const state = clusterState({ ...two });
    expect(decide(state, { m1: primaryWith({}, waiting(450)), m2: { postgres: standby() } }, ALONE)).toBe(
      "cohort any 0 of m2",
    );
    expect(decide(state, { m1: primaryWith({}, waiting(100)), m2: { postgres: standby() } }, ALONE)).toBe(
      "hold steady",
    );
  });

  test("do not wait for it again before it makes progress", () => {
    const weak = clusterState({ ...two, reign: reign({ cohort: cohort(0, "m2") }) });
    const stuck = primary(0, ["m2"], {
      synchronous: { names: "", sinceLsn: lsn(50) },
      standbys: [
        {
          pid: 1,
          name: "guacamole:m2",
          state: "streaming",
          flushedLsn: lsn(50),
          replayedLsn: lsn(50),
          syncState: "async",
          stuckMs: 900,
        },
      ],
    });
    expect(decide(weak, { m1: primaryWith({}, stuck), m2: { postgres: standby() } }, ALONE)).toBe(
      "hold steady",
    );
    const moving = { ...stuck, standbys: stuck.standbys.map(({ stuckMs: _, ...each }) => each) };
    expect(decide(weak, { m1: primaryWith({}, moving), m2: { postgres: standby() } }, ALONE)).toBe(
      "cohort any 1 of m2",
    );
  });

  test("do not wait again for one that moves, but has not kept up yet", () => {
    const counted = (spec: ClusterSpec) => {
      const seen = primary(0, ["m2"], {
        synchronous: { names: "", sinceLsn: lsn(50) },
        standbys: waiting(0).standbys.map((each) => ({ ...each, syncState: "async", isSlow: true })),
      });
      const weak = clusterState({ ...two, spec, reign: reign({ cohort: cohort(0, "m2") }) });
      return decide(weak, { m1: primaryWith({}, seen), m2: { postgres: standby() } }, ALONE);
    };
    expect([counted(degrading), counted(SHORT_SPEC)]).toEqual(["hold steady", "cohort any 1 of m2"]);
  });

  test("wait if the policy is 'block'", () => {
    const blocking = clusterState({ ...two, spec: SHORT_SPEC });
    expect(decide(blocking, { m1: primaryWith({}, waiting(450)), m2: { postgres: standby() } }, ALONE)).toBe(
      "hold steady",
    );
  });
});

describe("the failover history", () => {
  const told = (...phases: readonly FailoverRecord["phases"][number]["phase"][]) =>
    clusterState({
      failovers: [
        { ...record(1, 0), nextEpoch: epoch(1), phases: phases.map((phase) => ({ phase, afterMs: 1 })) },
      ],
    });

  test("records when writes are acknowledged again, and when all members are back", () => {
    const healthy = { m1: primaryWith({}), ...STANDBYS };
    expect(decide(told("revoked", "promoted"), healthy)).toBe("record writable");
    expect(decide(told("writable"), healthy)).toBe("record rejoined");
    expect(decide(told("writable", "rejoined"), healthy)).toBe("hold steady");
    const one = primary(1, ["m2", "m3"], { standbys: primary(1, ["m2"]).standbys });
    expect(decide(told("writable"), { m1: primaryWith({}, one), ...STANDBYS })).not.toBe("record rejoined");
  });
});

test("every reason has a sentence (F10)", () => {
  const reasons = Object.keys(REASONS) as Reason[];
  expect(reasons.length).toBeGreaterThan(60);
  for (const reason of reasons) expect(REASONS[reason]).toMatch(/[.)]$/);
});

function record(number: number, atMs: number, kind: FailoverRecord["kind"] = "automatic"): FailoverRecord {
  return {
    number,
    kind,
    epoch: epoch(number),
    nextEpoch: epoch(number + 1),
    from: "m1",
    to: "m2",
    reason: "postmaster-died",
    by: "leader",
    evidence: [],
    atMs,
    detectionMs: 1,
    phases: [],
    positions: [],
    passedOver: [],
    loss: null,
  };
}

describe("a dead host does not close its connections", () => {
  const dead = { postgres: primary(1, ["m2", "m3"]), silentMs: 1_100 };
  const stream = { upstream: "m1:5432", status: "streaming" };
  const silent = { postgres: standby({ walReceiver: { ...stream, silentMs: 950 } }) };

  test("so a connection without data does not count as streaming", () => {
    expect(decide(STATE, { m1: dead, m2: silent, m3: silent })).toBe("fence member-lost");
    expect(decide(STATE, { m1: dead, m2: silent, m3: { postgres: standby() } })).toBe(
      "hold primary-silent-but-streaming",
    );
  });

  test("and commits do not wait for a standby that receives nothing, although it is connected", () => {
    const postgres = primary(1, ["m2", "m3"], { commitWaitMs: 3_500 });
    expect(decide(STATE, { m1: primaryWith({}, postgres), m2: silent, m3: silent })).toBe(
      "fence commits-stalled",
    );
    const one = { m2: silent, m3: { postgres: standby() } };
    expect(decide(STATE, { m1: primaryWith({}, postgres), ...one })).toBe("hold steady");
  });
});

describe("a primary that stopped cleanly and pledged (F1, F5)", () => {
  const fence: Fence = { reason: "switchover", preferredId: id("m2"), fencedAtWallMs: 0 };
  const state = { ...STATE, reign: reign({ fence }) };
  const ended = (
    over: Partial<Extract<Seen["postgres"], { kind: "stopped" }>> = {},
    pledgedEpoch = 1,
  ): Seen => ({
    postgres: {
      kind: "stopped",
      systemIdentifier: "7000000000000000001",
      timeline: timeline(2),
      checkpointLsn: lsn(100),
      isClean: true,
      isFinal: true,
      ...over,
    },
    promises: { pledgedEpoch: epoch(pledgedEpoch) },
  });
  const pledged = (at: number): Seen => ({
    postgres: pledgedStandby(at),
    promises: { pledgedEpoch: epoch(1) },
  });
  const frozen: Seen = { postgres: { kind: "unresponsive", detail: "" } };

  test("needs one standby that has received its last checkpoint, and no other pledge", () => {
    expect(decide(state, { m1: ended(), m2: pledged(101), m3: frozen })).toBe("appoint m2 any 1");
  });

  test("is followed by the switchover's target, which gets the patience to pledge after another standby has", () => {
    const seen = { m1: ended(), m2: { postgres: standby() }, m3: pledged(101) };
    const timing = { ...state.spec.timing, suspectMs: 6_500 };
    const patient = { ...state, spec: { ...state.spec, timing } };
    expect(decide(patient, seen, { fenceSinceMs: NOW_MS - 6_400 })).toBe("hold standbys-pledging");
    expect(decide(patient, seen, { fenceSinceMs: NOW_MS - 6_500 })).toBe("appoint m3 any 1");
    const gone = { ...seen, m2: { ...seen.m2, isConnected: false } };
    expect(decide(patient, gone, { fenceSinceMs: NOW_MS - 200 })).toBe("appoint m3 any 1");
    expect(decide(state, { ...seen, m2: pledged(101) }, { fenceSinceMs: NOW_MS })).toBe("appoint m2 any 1");
  });

  test.each([
    ["its last checkpoint was not received", ended(), 100],
    ["it ended as a standby: there may be more beyond that checkpoint", ended({ isFinal: false }), 101],
    ["it has not pledged", ended({}, 0), 101],
    ["it ended on another timeline", ended({ timeline: timeline(1) }), 101],
  ])("is not enough if %s", (_, m1, at) => {
    expect(decide(state, { m1, m2: pledged(at), m3: frozen })).toBe("hold waiting-for-pledges");
  });
});

describe("a failover that an operator requests", () => {
  const fence: Fence = { reason: "operator", preferredId: null, fencedAtWallMs: 0 };
  const pledged = (at: number): Seen => ({
    postgres: pledgedStandby(at),
    promises: { pledgedEpoch: epoch(1) },
  });
  const by = (over: Partial<Fence>): ClusterState => ({
    ...STATE,
    reign: reign({ cohort: { standbyIds: [id("m3")], k: 1 }, fence: { ...fence, ...over } }),
  });

  test("goes to another member among equals, and to the old primary if only that has everything", () => {
    const equals = { m1: pledged(100), m3: pledged(100) };
    expect(decide(by({}), equals)).toBe("appoint m3 any 1");
    expect(decide(by({ reason: "member-lost" }), equals)).toBe("appoint m1 any 1");
    expect(decide(by({}), { m1: pledged(101), m3: pledged(100) })).toBe("appoint m1 any 1");
  });

  describe("to a member outside the cohort", () => {
    const state = by({ preferredId: id("m2") });
    const mute: Seen = { postgres: { kind: "unresponsive", detail: "" } };
    const asked = (m2: Seen, m3 = pledged(100), m1 = mute) =>
      decide(state, { m1, m2, m3 }, { fenceSinceMs: NOW_MS });

    test("goes to it if it has at least as much WAL as the most advanced member of the cohort", () => {
      expect(asked(pledged(100))).toBe("appoint m2 any 1");
      expect(asked(pledged(101))).toBe("appoint m2 any 1");
      // The old primary itself, stopped and pledged, may be the furthest.
      expect(asked(pledged(101), pledged(100), pledged(101))).toBe("appoint m2 any 1");
    });

    test("goes to another, or is held, if it has less or nobody in the cohort has pledged", () => {
      expect(asked(pledged(99))).toBe("appoint m3 any 1");
      expect(asked(pledged(100), pledged(100), pledged(101))).toBe("appoint m1 any 1");
      expect(asked(pledged(999), { ...pledged(100), silentMs: 60_000 })).toBe("hold waiting-for-pledges");
    });

    test.each<[string, Partial<Seen>]>([
      ["it is of another timeline", { postgres: pledgedStandby(500, { timeline: timeline(3) }) }],
      ["it did not follow this reign", { promises: { pledgedEpoch: epoch(1), walEpoch: epoch(0) } }],
      [
        "its books say that another reign wrote its timeline",
        { promises: { pledgedEpoch: epoch(1), timelines: [{ timeline: timeline(2), epoch: epoch(0) }] } },
      ],
      [
        "its books say that its timeline grew out of another",
        { promises: { pledgedEpoch: epoch(1), timelines: [{ timeline: timeline(1), epoch: epoch(1) }] } },
      ],
      ["it is of another cluster", { postgres: pledgedStandby(500, { systemIdentifier: "7" }) }],
    ])("goes to another if %s, however much WAL it has", (_, over) => {
      expect(asked({ ...pledged(500), ...over })).toBe("appoint m3 any 1");
    });

    test("goes to another if it may not be promoted", () => {
      const tags = { failoverPriority: 0, isNoFailover: true };
      for (const over of [{ tags }, { isLeaving: true }]) {
        const members = [member("m1"), member("m2", over), member("m3")];
        const seen = { m1: mute, m2: pledged(500), m3: pledged(100) };
        expect(decide({ ...state, members }, seen, { fenceSinceMs: NOW_MS })).toBe("appoint m3 any 1");
      }
    });

    test("waits for its pledge for the patience, if it follows this epoch", () => {
      const streaming: Seen = { postgres: standby() };
      const seen = { m1: mute, m2: streaming, m3: pledged(100) };
      expect(decide(state, seen, { fenceSinceMs: NOW_MS - 900 })).toBe("hold standbys-pledging");
      expect(decide(state, seen, { fenceSinceMs: NOW_MS - 1_000 })).toBe("appoint m3 any 1");
      const stranger = { ...seen, m2: { ...streaming, promises: { walEpoch: epoch(0) } } };
      expect(decide(state, stranger, { fenceSinceMs: NOW_MS })).toBe("appoint m3 any 1");
    });

    test("does not happen automatically while it can follow the successor", () => {
      const seen = { m1: mute, m2: pledged(100), m3: pledged(100) };
      expect(decide(by({}), seen)).toBe("appoint m3 any 1");
    });
  });
});

test("the epoch of a primary that crashed before its promotion was recorded ends at once", () => {
  const begun = {
    ...STATE,
    reign: reign({ lineage: null, appointedAt: { timeline: timeline(1), lsn: lsn(50) } }),
  };
  const promises = { walEpoch: epoch(1) };
  const fell = (on: number, doing: Partial<StandbyStatus> = {}): Seen => ({
    postgres: pledgedStandby(100, { timeline: timeline(on), ...doing }),
    promises,
  });
  expect(decide(begun, { m1: fell(2), ...STANDBYS })).toBe("fence postmaster-died");
  const young = { reignSinceMs: NOW_MS - 1_000, leadingSinceMs: NOW_MS - 2_000 };
  expect(decide(begun, { m1: fell(1), ...STANDBYS }, young)).toBe("hold promotion-under-way");
  const opening = fell(2, { isPromoting: true });
  expect(decide(begun, { m1: opening, ...STANDBYS }, young)).toBe("hold promotion-under-way");
});
