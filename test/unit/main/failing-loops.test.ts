/** An error is planted in each declared loop, beside a member's loop that runs. */

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemberLoop } from "../../../src/agent/member-loop.ts";
import { SideLoops } from "../../../src/agent/side-loops.ts";
import { snapshotOf } from "../../../src/agent/this-member.ts";
import { IDLE_FOREVER } from "../../../src/agent/wakeable-loop.ts";
import { findWarnings } from "../../../src/api/status/warnings.ts";
import { idleCheckIntervalMsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { MemberConfig } from "../../../src/config/config.ts";
import { createSideLoops } from "../../../src/main/loops.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { consensusOf, postgresOf, STATE } from "../../support/resting-member.ts";
import { id, NOW_MS } from "../../support/situation.ts";

const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const root = mkdtempSync(join(tmpdir(), "guacamole-loops-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Nothing is sent there: all turns are replaced. */
const NOWHERE = "127.0.0.1:1";
const FEATURES = {
  notify: { webhook: { url: `http://${NOWHERE}/`, secretFile: null, caFile: null }, hook: null },
  pooler: { program: null, listen: { host: "m1", port: 6432 }, advertise: "m1:6432" },
  kubernetes: {
    podIp: "",
    primaryService: "rw",
    standbyService: "ro",
    wantedSecret: "w",
    apiAddress: NOWHERE,
  },
};

test.each([
  ["all features", FEATURES],
  ["none", { notify: null, pooler: null, kubernetes: null }],
])(
  "each loop of a host with %s has its warning while it fails, and the member goes on",
  async (_, features) => {
    using clock = new CountingClock(NOW_MS);
    const [consensus, local] = [consensusOf("m1", clock), postgresOf("m1", clock)];
    const common = { selfId: id("m1"), consensus, clock, log: QUIET };
    const sideLoops = new SideLoops(common);
    const memberLoop: MemberLoop = new MemberLoop({
      ...common,
      bootId: "boot",
      life: 1,
      upgradedAtMs: 0,
      version: "test",
      release: "test",
      leaderDecision: () => null,
      local,
      hooks: null,
      reports: () => sideLoops.reports(memberLoop.status),
    });
    const config = { dataDir: root, ...features } as unknown as MemberConfig;
    const never = () => expect.unreachable();
    const { loops } = createSideLoops(config, {
      storeAddresses: () => expect.unreachable(),
      self: { ...common, newId: () => crypto.randomUUID(), status: () => memberLoop.status },
      wakeMember: () => memberLoop.wake(),
      local,
      ask: never,
      asOwner: never,
    });
    let isBroken = true;
    for (const loop of loops)
      loop.iterate = () => (isBroken ? Promise.reject(new Error(`planted in ${loop.name}.`)) : IDLE_FOREVER);
    const told = () => {
      const snapshot = snapshotOf({ ...common, newId: never, status: () => memberLoop.status });
      return findWarnings(snapshot, new Date(NOW_MS).toISOString()).filter(({ text }) =>
        text.includes("planted"),
      );
    };
    sideLoops.add(...loops);
    memberLoop.start();
    sideLoops.start(consensus);
    await clock.pass(70_000);
    expect(loops.length).toBeGreaterThan(20);
    expect(new Set(loops.map(({ name }) => name)).size).toBe(loops.length);
    // Nobody has asked a new cluster to warm its standbys.
    const unasked = ["hot-blocks", "warm-standby"];
    expect(told().filter(({ about }) => unasked.includes(about ?? ""))).toEqual([]);
    Object.assign(consensus, { state: { ...STATE, spec: { ...STATE.spec, cache: { warmStandbys: true } } } });
    await clock.pass(5_000);
    expect(
      loops.map(({ name }) => [name, told().filter(({ text }) => text.includes(` in ${name}.`)).length]),
    ).toEqual(loops.map(({ name }) => [name, 1]));
    expect(
      told().flatMap(({ code, member, about }) => (code === "loop-failing" ? `${member} ${about}` : [])),
    ).toEqual(loops.flatMap(({ name, failureEvent }) => (failureEvent === undefined ? `m1 ${name}` : [])));
    expect(clock.nowMs() - (memberLoop.iteratedAtMs ?? 0)).toBeLessThanOrEqual(
      idleCheckIntervalMsOf(STATE.spec.timing),
    );
    isBroken = false;
    // The retention waits longest.
    await clock.pass(900_000);
    expect(told()).toEqual([]);
    await Promise.all([sideLoops.stop(...loops), memberLoop.stop()]);
  },
);
