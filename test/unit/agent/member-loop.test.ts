/** What a plan does after something long: what is agreed by then decides, not what was agreed when it began. */

import { expect, test } from "bun:test";
import { MemberLoop } from "../../../src/agent/member-loop.ts";
import type { LocalPostgres } from "../../../src/agent/ports.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import type { ProbedStatus } from "../../../src/cluster/probed-server.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { answering } from "../../support/answering.ts";
import {
  clusterState,
  epoch,
  id,
  lsn,
  primary,
  promises,
  reign,
  standby,
  timeline,
} from "../../support/situation.ts";
import { CONSISTENT_DATA, EMPTY_REPORT, RUNNING_POSTMASTER } from "../../support/supervisor-report.ts";

/** A clock whose sleeps end only when they are aborted. */
const frozen: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  sleep: (_durationMs, signal) =>
    new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(signal.reason))),
};
const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const SETTLED = clusterState();
const HANDING_OVER = clusterState({
  switchover: { operationId: "op", epoch: epoch(1), targetId: id("m3") },
});

const FENCED = reign({ fence: { reason: "switchover", fencedAtWallMs: 0, preferredId: id("m3") } });

/** m1, the primary, or m2, a standby. Its checkpoints end when the test says so. */
class Member {
  /** Requests of this kind to the supervisor wait. */
  held: { readonly kind: string; readonly until: Promise<void> } | null = null;
  nowMs = 0;
  state: ClusterState;
  readonly asked: string[] = [];
  readonly checkpoints: PromiseWithResolvers<void>[] = [];
  readonly loop: MemberLoop;
  #tell = () => {};

  constructor(state: ClusterState, name: "m1" | "m2" = "m1", hasRule = true) {
    this.state = state;
    const raft = { role: "follower", leaderId: id("m2") };
    const consensus = Object.defineProperties(
      {
        raft,
        observations: new Map(),
        publish: () => {},
        onChange: (listener: () => void) => {
          this.#tell = listener;
          return () => {};
        },
      },
      { state: { get: () => this.state } },
    );
    this.loop = new MemberLoop({
      selfId: id(name),
      bootId: "boot",
      life: 1,
      upgradedAtMs: 0,
      version: "test",
      release: "test",
      consensus: consensus as unknown as Consensus,
      leaderDecision: () => null,
      local: this.#local(name === "m1", hasRule),
      hooks: null,
      reports: () => [],
      clock: { ...frozen, nowMs: () => this.nowMs },
      log: QUIET,
    });
  }

  #local(isPrimary: boolean, hasRule: boolean): LocalPostgres {
    const { synchronous, ancestors, ...seen } = primary(1, ["m2", "m3"]);
    const report: SupervisorReport = {
      ...EMPTY_REPORT,
      dataDirectory: {
        ...CONSISTENT_DATA,
        clusterId: this.state.clusterId,
        systemIdentifier: seen.systemIdentifier,
        timeline: timeline(2),
        checkpointLsn: lsn(60),
        state: isPrimary ? "in production" : "in archive recovery",
      },
      postmaster: RUNNING_POSTMASTER,
      promises: promises(),
      settingsHash: "",
      ancestors,
      ancestorsOf: timeline(2),
      hasStandbySignal: !isPrimary,
      ...(hasRule && { hasRule }),
    };
    const probed: ProbedStatus = {
      ...seen,
      standbys: [],
      synchronousStandbyNames: synchronous.names,
      waitingCommits: [],
    };
    return {
      supervisor: {
        request: answering(async ({ kind }) => {
          if (kind !== "look" && kind !== "reload") this.asked.push(kind);
          if (kind === this.held?.kind) await this.held.until;
          return { ok: true, look: report };
        }),
        onEvent: () => () => {},
      },
      probe: {
        readStatus: async () => (isPrimary ? probed : standby()),
        provision: async () => {},
        unblockReplay: async () => {},
        leavingClients: async () => ({ pids: [], committingPids: [], isCrowded: false }),
        terminateReaders: async () => undefined,
        sparedProcesses: async () => [],
        switchWal: async () => {},
        checkpoint: () => {
          const checkpoint = Promise.withResolvers<void>();
          this.checkpoints.push(checkpoint);
          return checkpoint.promise;
        },
        check: async () => ({ connection: "works", write: "works", detail: null }),
      },
      settings: { listenAddresses: "", port: 1, socketDirectory: "" },
      hashSettings: () => "",
    };
  }

  agree(state: ClusterState): void {
    this.state = state;
    this.#tell();
  }
}

/** Lets everything that is ready run. */
async function settle(): Promise<void> {
  for (let round = 0; round < 200; round += 1) await Promise.resolve();
}

test("a switchover that was cancelled during its checkpoint stops nothing", async () => {
  const member = new Member(HANDING_OVER);
  member.loop.start();
  await settle();
  expect(member.checkpoints).toHaveLength(1);
  member.agree(SETTLED);
  member.checkpoints[0]?.resolve();
  await settle();
  expect(member.asked).toEqual([]);
  await member.loop.stop();
});

test("a switchover continues with the shutdown as soon as its checkpoint is written", async () => {
  const member = new Member(HANDING_OVER);
  member.loop.start();
  await settle();
  expect(member.asked).toEqual([]);
  member.checkpoints[0]?.resolve();
  await settle();
  expect(member.asked).toEqual(["stop", "pledge"]);
  await member.loop.stop();
});

test("the checkpoint of a cancelled switchover delays no later decision", async () => {
  const member = new Member(HANDING_OVER);
  member.loop.start();
  await settle();
  member.agree({ ...SETTLED, reign: reign({ pendingCohort: { k: 1, standbyIds: [id("m2")] } }) });
  await settle();
  expect(member.asked).toEqual(["configure"]);
  await member.loop.stop();
});

test("the fence of a switchover cuts the old primary's shutdown short only if that drags on", async () => {
  const member = new Member(HANDING_OVER);
  const stopped = Promise.withResolvers<void>();
  member.held = { kind: "stop", until: stopped.promise };
  member.loop.start();
  await settle();
  member.checkpoints[0]?.resolve();
  await settle();
  member.agree({ ...HANDING_OVER, reign: FENCED });
  await settle();
  expect(member.asked).toEqual(["stop"]);
  member.nowMs = 400;
  member.agree({ ...member.state });
  await settle();
  expect(member.asked).toEqual(["stop", "stop"]);
  stopped.resolve();
  await member.loop.stop();
});

test("a standby pledges without waiting for another look", async () => {
  const member = new Member(SETTLED, "m2");
  member.loop.start();
  await settle();
  const looked = Promise.withResolvers<void>();
  member.held = { kind: "look", until: looked.promise };
  member.agree({ ...SETTLED, reign: FENCED });
  await settle();
  expect(member.asked).toEqual(["pledge"]);
  looked.resolve();
  await member.loop.stop();
});

test("F29: a standby reports an unproven rule until its checkpoint has succeeded", async () => {
  const member = new Member(SETTLED, "m2", false);
  member.loop.start();
  await settle();
  expect(member.loop.status?.isRuleUnproven).toBe(true);
  member.checkpoints[0]?.resolve();
  await settle();
  expect([member.loop.status?.isRuleUnproven, member.checkpoints.length]).toEqual([undefined, 1]);
  await member.loop.stop();
});

test.each(["resolve", "reject"] as const)(
  "F29: a checkpoint that a pledge has overtaken proves nothing, and is no problem: %s",
  async (end) => {
    const member = new Member(SETTLED, "m2", false);
    member.loop.start();
    await settle();
    member.agree({ ...SETTLED, reign: FENCED });
    await settle();
    expect(member.asked).toEqual(["pledge"]);
    member.checkpoints[0]?.[end]();
    await settle();
    expect(member.loop.status).toMatchObject({ isRuleUnproven: true, detail: null });
    await member.loop.stop();
  },
);
