import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ApiProblem, withPartlyDoneFlag } from "../../../../src/api/http/problem.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { isChangingRequest } from "../../../../src/cli/client/after-change.ts";
import { ApiClient } from "../../../../src/cli/client/client.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  CONNECTIONS,
  M3,
  NO_FINDINGS,
  observed,
  pollingClock,
  STOPPED,
  statusOf,
  WORK_MEM,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let isPending = false;
beforeEach(async () => {
  member = await startFakeMember();
  isPending = false;
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = () =>
    ok({
      ...NO_FINDINGS,
      settings: [WORK_MEM, { ...CONNECTIONS, pendingRestart: isPending }],
    });
});
afterEach(() => member.close());

/** Has each member report that it has applied the next version of the spec, and what is pending then. */
function reportApplied(pendingRestart: readonly string[], more: { instance?: string } = {}): void {
  const { fake } = member;
  const report = { spec: { generation: 2, checksum: null }, pendingRestart, ...more };
  fake.local = fake.local && { ...fake.local, ...report };
  for (const [id, { status }] of fake.observations)
    fake.observations.set(id, observed({ ...status, ...report }));
}

/** Makes the statuses show the servers' pending restart only once the member has waited for them. */
function reportPendingLate(onWait: () => void): void {
  isPending = true;
  reportApplied([]);
  const clock = pollingClock(() => {
    reportApplied([CONNECTIONS.name], { instance: "running" });
    onWait();
  });
  Object.assign(member.fake.ports, { clock });
}

test("Ctrl-C during a wait keeps the next change from being sent", async () => {
  reportPendingLate(() => member.interrupt.abort());
  const { code, err } = await member.guacamole(["restart", "--pending-only"]);
  expect([code, err, member.fake.commands]).toEqual([
    3,
    expect.stringContaining(wording("interrupted-nothing-was-changed")),
    [],
  ]);
});

test.each(["restart", "member restart m2"])(
  "%s --pending-only leaves the waiting to the member",
  async (line) => {
    let sleeps = 0;
    member.onSleep = () => void sleeps++;
    const argv = [...line.split(" "), "--pending-only", "--no-wait"];
    reportApplied([]);
    const refused = await member.guacamole(argv);
    expect([refused.code, refused.err]).toEqual([3, expect.stringContaining("No restart is pending")]);
    expect(refused.err).not.toContain("This restarts");
    expect([sleeps, member.fake.commands]).toEqual([0, []]);
  },
);

describe("config set --restart", () => {
  test("succeeds without a pause, and announces no restart, if the servers run with the value already", async () => {
    reportApplied([]);
    member.onSleep = () => member.interrupt.abort();
    const argv = ["config", "set", `max_connections=${CONNECTIONS.setting}`, "--restart"];
    for (const { code, out, err } of [await member.guacamole(argv), await member.guacamole(argv)]) {
      expect({ code, err }).toEqual({ code: 0, err: wording("no-restart-is-needed") });
      expect(out).not.toContain("pending");
      expect(out).not.toContain(wording("pending-until-postgresql-restarts"));
    }
  });

  test("does not say that no restart is needed while a server does not answer", async () => {
    reportApplied([]);
    member.fake.observations.set(M3, observed(statusOf(M3, STOPPED)));
    const answer = ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });
    member.fake.hosts["read-settings"] = (id) => (id === M3 ? err("it does not run") : answer);
    const said = await member.guacamole([
      "config",
      "set",
      `max_connections=${CONNECTIONS.setting}`,
      "--restart",
    ]);
    expect(said.err).toStartWith("Nothing was restarted. PostgreSQL on m3 could not be queried");
  });

  test("5: the value is set, and the restart that it needs is refused", async () => {
    isPending = true;
    reportApplied([CONNECTIONS.name]);
    const { code, err } = await member.guacamole(["config", "set", "max_connections=200", "--restart"]);
    expect(code).toBe(5);
    expect(err).toContain(wording("earlier-step-was-carried-out-and-stays"));
  });

  test("3: the value itself is refused", async () => {
    expect((await member.guacamole(["config", "set", "work_mem=many", "--restart"])).code).toBe(3);
  });
});

test("6: no member answers after the change", async () => {
  member.onSleep = () => Object.assign(member.fake.ports, { consensus: () => null });
  const { code, err } = await member.guacamole(["config", "set", "work_mem=64MB", "-o", "json"]);
  expect(code).toBe(6);
  expect(JSON.parse(err)).toMatchObject({ status: 503, isPartlyDone: true });
});

test("release: 3 before PostgreSQL is stopped, 5 afterwards", async () => {
  expect((await member.guacamole(["release", "--yes"])).code).toBe(3);
  const late = await member.guacamole(["release", "--yes"], {
    release: async (_, beforeChange) => {
      await beforeChange([]);
      return err("the supervisor still runs");
    },
  });
  expect(late.code).toBe(5);
});

test("5: a member refuses the second step of one request", async () => {
  const refusal = new ApiProblem({ status: 409, code: "stale-epoch", detail: "No." });
  const consensus = () => {
    throw marked;
  };
  const marked = await withPartlyDoneFlag(async (onChange) => {
    onChange();
    throw refusal;
  }).catch((error: unknown) => error);
  Object.assign(member.fake.ports, { consensus });
  expect((await member.guacamole(["member", "set", "m2", "--zone", "a"])).code).toBe(5);
  await expect(withPartlyDoneFlag(() => Promise.reject(refusal))).rejects.toBe(refusal);
});

test("6: a member refuses what another one may have carried out", async () => {
  const directory = await mkdtemp(join(tmpdir(), "cli-"));
  const mute = join(directory, "mute.sock");
  const server = Bun.listen({ unix: mute, socket: { data: (socket) => void socket.end() } });
  try {
    const targets = [mute, member.socketPath].map((path) => ({ kind: "unix" as const, path }));
    const sent = new ApiClient({ targets, token: null }).delete("/v1/pause", { idempotencyKey: "key" });
    await expect(sent).rejects.toMatchObject({ exitCode: 6 });
  } finally {
    server.stop(true);
    await rm(directory, { recursive: true });
  }
});

test.each([
  ["PUT", "/v1/spec?declare=true", true],
  ["DELETE", "/v1/access/roles/explain", true],
  ["PUT", "/v1/spec?dryRun=true&declare=true", false],
  ["POST", "/v1/access/hba/explain", false],
  ["GET", "/v1/spec", false],
])("%s %s is a change: %p", (method, path, expected) =>
  expect(isChangingRequest(method, path)).toBe(expected),
);
