/** A leader hands a primary's stamp back only after a quorum confirmed, since the stamp came in, that it leads (F6). */
import { expect, test } from "bun:test";
import { LeaseGrants, parseLeaseGrant } from "../../../../src/agent/safety/lease-grants.ts";
import type { Clock } from "../../../../src/base/clock.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { BarrierResult, Consensus } from "../../../../src/cluster/consensus.ts";
import { quorumTimeoutMsOf } from "../../../../src/cluster/failover/timeouts.ts";
import type { Observation } from "../../../../src/cluster/observation.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import {
  clusterState,
  epoch,
  id,
  lsn,
  observation,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const LEASED = { standbyIds: [], k: 0, isLeased: true } as const;
const QUIET = { error: () => {}, warn: () => {}, info: () => {} };
const LEADING_SINCE_MS = 1_000;

/** A leader whose quorum answers when the test says so. */
class Leader {
  nowMs = 10_000;
  role: "leader" | "follower" = "leader";
  state: ClusterState = clusterState({ reign: reign({ cohort: LEASED }) });
  term = 7;
  stampMs = 500;
  /** What the primary's status says, unless the primary was never heard. */
  seen: Partial<Seen> | null = {};
  isCallLost = false;
  deadlineMs = 0;
  readonly logged: unknown[] = [];
  statusAtMs = 9_990;
  readonly calls: unknown[] = [];
  readonly barriers: PromiseWithResolvers<BarrierResult>[] = [];
  readonly grants: LeaseGrants;

  constructor(selfId: MemberId = id("m2")) {
    const clock: Clock = { nowMs: () => this.nowMs, wallMs: () => 0, sleep: () => Promise.resolve() };
    const consensus: Pick<Consensus, "barrier" | "call"> & { state: ClusterState } = {
      state: this.state,
      barrier: (deadlineMs) => {
        this.deadlineMs = deadlineMs;
        const barrier = Promise.withResolvers<BarrierResult>();
        this.barriers.push(barrier);
        return barrier.promise;
      },
      call: async (to, method, payload) => {
        if (this.isCallLost) throw new Error("no answer");
        return this.calls.push([to, method, payload]);
      },
    };
    const live = Object.defineProperties(consensus, {
      state: { get: () => this.state },
      raft: { get: () => ({ role: this.role, term: this.term }) },
      observations: { get: () => this.#observations() },
    });
    this.grants = new LeaseGrants({
      selfId,
      consensus: live as unknown as Consensus,
      clock,
      log: { ...QUIET, debug: (...line) => this.logged.push(line) },
      grantLocally: (grant) => this.calls.push(["here", grant]),
    });
  }

  #observations(): ReadonlyMap<MemberId, Observation> {
    if (this.seen === null) return new Map();
    const seen = observation("m1", {
      postgres: primary(0, []),
      more: { leaseStampMs: this.stampMs },
      ...this.seen,
    });
    return new Map([[id("m1"), { ...seen, statusAtMs: this.statusAtMs }]]);
  }

  consider(): void {
    this.grants.grantIfDue(LEADING_SINCE_MS);
  }

  async confirm(result: BarrierResult = { kind: "reached", index: 1 as never }): Promise<void> {
    this.barriers.at(-1)?.resolve(result);
    for (let turn = 0; turn < 5; turn += 1) await Promise.resolve();
  }

  get untilMs(): number {
    return this.grants.leaseUntilMs(LEADING_SINCE_MS);
  }
}

const GRANT = { epoch: epoch(1), stampMs: 500, durationMs: 6_000 };

test("a stamp is returned after a quorum has confirmed the leader, and the time starts then", async () => {
  const leader = new Leader();
  leader.consider();
  expect(leader.calls).toEqual([]);
  expect(leader.untilMs).toBe(LEADING_SINCE_MS + 6_120);
  leader.nowMs = 10_040;
  await leader.confirm();
  expect(leader.calls).toEqual([[id("m1"), "grant-lease", GRANT]]);
  expect(leader.untilMs).toBe(10_040 + 6_120);
});

test("F6: a stamp that arrives during the confirmation needs one of its own", async () => {
  const leader = new Leader();
  leader.consider();
  leader.stampMs = 700;
  await leader.confirm();
  expect(leader.calls).toEqual([[id("m1"), "grant-lease", GRANT]]);
});

test("each stamp is confirmed once", async () => {
  const leader = new Leader();
  leader.consider();
  leader.consider();
  await leader.confirm();
  leader.consider();
  expect(leader.barriers).toHaveLength(1);
  leader.stampMs = 700;
  leader.consider();
  expect(leader.barriers).toHaveLength(2);
});

test.each([
  ["the quorum does not answer", (leader: Leader) => leader.confirm({ kind: "unknown", reason: "late" })],
  [
    "the lead was lost meanwhile",
    (leader: Leader) => {
      leader.role = "follower";
      return leader.confirm();
    },
  ],
  [
    "the lead was lost and won again meanwhile",
    (leader: Leader) => {
      leader.term += 2;
      return leader.confirm();
    },
  ],
  [
    "there is no epoch any more",
    (leader: Leader) => {
      leader.state = clusterState({ reign: null });
      return leader.confirm();
    },
  ],
  [
    "the reign is being ended by then",
    (leader: Leader) => {
      const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
      leader.state = clusterState({ reign: reign({ cohort: LEASED, fence }) });
      return leader.confirm();
    },
  ],
  [
    "another reign has begun",
    (leader: Leader) => {
      leader.state = clusterState({ reign: reign({ cohort: LEASED, epoch: epoch(2) }) });
      return leader.confirm();
    },
  ],
])("no lease is granted when %s", async (_, happen) => {
  const leader = new Leader();
  leader.consider();
  await happen(leader);
  expect(leader.calls).toEqual([]);
  expect(leader.untilMs).toBe(LEADING_SINCE_MS + 6_120);
});

test("no lease is granted for a status from before this leader, or where none is needed", () => {
  const early = new Leader();
  early.statusAtMs = LEADING_SINCE_MS - 1;
  early.consider();
  const quorum = new Leader();
  quorum.state = clusterState();
  quorum.consider();
  expect([...early.barriers, ...quorum.barriers]).toEqual([]);
});

test("a leader that is also the primary grants itself a lease in the same way", async () => {
  const leader = new Leader(id("m1"));
  leader.consider();
  await leader.confirm();
  expect(leader.calls).toEqual([["here", GRANT]]);
});

test("parseLeaseGrant() accepts a grant and nothing else", () => {
  expect(parseLeaseGrant(GRANT)).toEqual(GRANT);
  for (const wrong of [
    null,
    {},
    { ...GRANT, epoch: 0 },
    { ...GRANT, durationMs: 0 },
    { ...GRANT, stampMs: "1" },
    { ...GRANT, durationMs: "1" },
    undefined,
  ])
    expect(() => parseLeaseGrant(wrong)).toThrow(wording("lease-needs"));
});

test("no quorum is asked without an unfenced epoch, or without a stamp from its primary", () => {
  const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  for (const change of [
    { state: clusterState({ reign: null }) },
    { state: clusterState({ reign: reign({ cohort: LEASED, fence }) }) },
    { seen: null },
    { seen: { more: {} } },
  ]) {
    const leader = new Leader();
    Object.assign(leader, change);
    leader.consider();
    expect(leader.barriers).toEqual([]);
  }
});

test("a status from the moment of the election counts, and the quorum gets a second or its own timeout", () => {
  const leader = new Leader();
  leader.statusAtMs = LEADING_SINCE_MS;
  leader.consider();
  expect(leader.deadlineMs).toBe(Math.max(1_000, quorumTimeoutMsOf(leader.state.spec.timing)));
});

test("F6: a grant counts although its call has failed, because it may have arrived", async () => {
  const leader = new Leader();
  leader.isCallLost = true;
  leader.consider();
  await leader.confirm();
  expect(leader.untilMs).toBe(10_000 + 6_120);
  expect(leader.logged).toEqual([["lease.grant-lost", { epoch: 1, error: "Error: no answer" }]]);
});

test("a member that has lost the lead forgets its grants", async () => {
  const leader = new Leader();
  leader.consider();
  await leader.confirm();
  leader.grants.forget();
  expect(leader.untilMs).toBe(LEADING_SINCE_MS + 6_120);
  leader.consider();
  expect(leader.barriers).toHaveLength(2);
});

test("a member remembers how far the primary has written in this epoch, to measure a successor's lag", () => {
  const leader = new Leader();
  const seeing = (seen: Partial<Seen>) => {
    leader.seen = seen;
    leader.grants.recordPrimaryPosition();
    return leader.grants.primaryLsn;
  };
  expect(seeing({ promises: { walEpoch: epoch(0) } })).toBeNull();
  expect([seeing({}), seeing({ postgres: standby() })]).toEqual([lsn(100), lsn(100)]);
  for (const next of [reign({ epoch: epoch(2) }), null]) {
    leader.state = clusterState({ reign: next });
    expect(leader.grants.primaryLsn).toBeNull();
  }
});
