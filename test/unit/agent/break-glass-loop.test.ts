import { afterEach, expect, test } from "bun:test";
import { BreakGlassLoop } from "../../../src/agent/roles/break-glass-loop.ts";
import { LoopDriver } from "../../../src/agent/side-loops.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type {
  BreakGlassGrant,
  BreakGlassRole,
  SupervisedGrantStatus,
} from "../../../src/cluster/roles/break-glass.ts";
import type {
  SupervisorReport,
  SupervisorRequest,
  SupervisorResponse,
} from "../../../src/supervisor/socket/protocol.ts";
import { answering } from "../../support/answering.ts";
import { ownMember } from "../../support/own-member.ts";
import { createFake, PRIMARY, reignOf, stateOf } from "../api/fixture.ts";

const GRANT: BreakGlassGrant = {
  id: "g1",
  role: "guacamole_bg_1",
  verifier: "SCRAM-SHA-256$…",
  reason: "INC-1",
  by: "ann",
  address: "10.0.0.7/32",
  requestedAtMs: 4_000,
  durationMs: 60_000,
  approvalsNeeded: 0,
  approvals: [],
  openedAtMs: 4_000,
  extensions: [],
  ended: null,
};

/** A host with a supervisor and a primary that are lists, and a clock that moves when the loop waits. */
class Host {
  readonly fake = createFake();
  readonly done: string[] = [];
  guarded: readonly SupervisedGrantStatus[] = [];
  roles: readonly BreakGlassRole[] = [];
  failing: string | null = null;
  leftBehind: readonly string[] = [];
  readonly loop: BreakGlassLoop;
  readonly driver: LoopDriver;
  #nowMs = 0;
  #wake: (() => void) | null = null;

  constructor() {
    this.fake.state = stateOf({ reign: reignOf(), breakGlass: [GRANT] });
    if (this.fake.local !== null) this.fake.local = { ...this.fake.local, postgres: PRIMARY };
    const clock: Clock = {
      nowMs: () => this.#nowMs,
      wallMs: () => 5_000,
      sleep: (durationMs, signal) =>
        new Promise((resolve, reject) => {
          signal?.addEventListener("abort", () => reject(signal.reason));
          this.#wake = () => {
            this.#nowMs += durationMs;
            resolve();
          };
        }),
    };
    const consensus = this.fake.ports.consensus();
    if (consensus === null) throw new Error("the fixture has one");
    this.loop = new BreakGlassLoop({
      ...ownMember(consensus),
      supervisor: {
        request: answering(async (request) => this.#answer(request)),
        onEvent: () => () => undefined,
      },
      roles: {
        database: "template1",
        list: async () => this.roles,
        open: async (role) => this.#do(`open ${role}`),
        close: async (role, onLeftBehind) => {
          if (this.leftBehind.length > 0) onLeftBehind(this.leftBehind);
          this.#do(`close ${role}`);
        },
      },
      status: () => this.fake.local,
      clock,
      log: this.fake.ports.log,
    });
    this.driver = new LoopDriver(this.loop, { clock, log: this.fake.ports.log });
  }

  /** Turns once more, as after the time that the loop asked for. */
  async iterate(): Promise<void> {
    const wake = this.#wake;
    this.#wake = null;
    if (wake === null) this.driver.start(this.fake.ports.consensus());
    else wake();
    while (this.#wake === null) await Bun.sleep(0);
  }

  #do(what: string): void {
    this.done.push(what);
    if (what === this.failing) throw new Error(`${what} does not work`);
  }

  #answer(request: SupervisorRequest): SupervisorResponse {
    if (request.kind === "guard-break-glass") {
      this.done.push("guard");
      this.guarded = request.grants.map(({ id, role, durationMs, expiresAtMs }) => {
        return { id, role, durationMs, expiresAtMs, remainingMs: durationMs, why: null };
      });
    }
    const look = { breakGlass: this.guarded };
    return { ok: true, look: look as SupervisorReport, localAccess: [] };
  }
}

let host = new Host();
afterEach(async () => {
  await host.driver.stop();
  host = new Host();
});

test("the supervisor guards the grant before the role is created", async () => {
  await host.iterate();
  expect(host.done).toEqual(["guard"]);
  await host.iterate();
  expect(host.done).toEqual(["guard", "open guacamole_bg_1"]);
  expect(host.loop.reports().breakGlass).toMatchObject({
    grants: [{ id: "g1" }],
    problem: null,
    database: "template1",
  });
});

test("the primary reports a grant only once its role is open", async () => {
  const reported = async () => {
    await host.iterate();
    return host.loop.reports().breakGlass?.grants.map(({ id }) => id) ?? [];
  };
  expect(await reported()).toEqual([]);
  host.failing = "open guacamole_bg_1";
  expect(await reported()).toEqual([]);
  expect(host.loop.reports().breakGlass?.problem).toContain("does not work");
  host.failing = null;
  expect(await reported()).toEqual(["g1"]);
  if (host.fake.local !== null)
    host.fake.local = { ...host.fake.local, postgres: { kind: "unresponsive", detail: "it hangs" } };
  expect(await reported()).toEqual([]);
});

test("a role that cannot be removed does not prevent a new grant, and is reported", async () => {
  host.roles = [{ name: "guacamole_bg_old", isOpen: true, validUntilMs: null }];
  host.failing = "close guacamole_bg_old";
  await host.iterate();
  await host.iterate();
  expect(host.done).toEqual([
    "guard",
    "close guacamole_bg_old",
    "close guacamole_bg_old",
    "open guacamole_bg_1",
  ]);
  expect(host.loop.reports().breakGlass?.problem).toContain("does not work");
});

test("roles that gained superuser power meanwhile are reported once, however often the removal is tried", async () => {
  host.roles = [{ name: "guacamole_bg_old", isOpen: true, validUntilMs: null }];
  host.leftBehind = ["evil"];
  host.failing = "close guacamole_bg_old";
  for (let turns = 0; turns < 3; turns += 1) await host.iterate();
  const noted = host.fake.commands.map(({ id, change }) => [id, change.kind]);
  expect(new Set(noted.map(String)).size).toBe(1);
  expect(host.fake.commands[0]).toMatchObject({
    id: "powerful-roles-guacamole_bg_old",
    by: "m1",
    change: { kind: "note-powerful-roles", role: "guacamole_bg_old", names: ["evil"] },
  });
});
