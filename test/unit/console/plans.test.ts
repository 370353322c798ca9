/** X2: each button's command line goes through a real shell and the real command, and sends what the button sends. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CONSOLE_WRITE_ROUTES } from "../../../src/api/console/console-writes.ts";
import { type AnyRequestInputs, pathWithQueryOf } from "../../../src/api/server/typed-request.ts";
import {
  actionPlanOf,
  type ConsoleAction,
  commandLineOfPlan,
  whyActionsAreDisabled,
} from "../../../src/console/acting/plans.ts";
import { wording } from "../../support/wording/wording.ts";
import { startFakeMember } from "../cli/fake-member.ts";
import { HEALTHY, memberWith } from "./cluster-of.ts";

const ODD = `--it's "$(id)" \`x\` !! ; & ü\\`;
const ID = "00000000-0000-4000-8000-00000000000a";
const AWAY = { by: "local", at: "2026-12-27T03:00:00.000Z", reason: null, isHostAway: true };
const [PRIMARY = memberWith("m1")] = HEALTHY.members;
const CLUSTER = {
  ...HEALTHY,
  members: [PRIMARY, memberWith("m2", { pendingRestart: ["port"] }), memberWith("m3", { stopped: AWAY })],
};

const ACTS: readonly ConsoleAction[] = [
  { kind: "switchover", to: null, interrupt: false },
  { kind: "switchover", to: "m2", interrupt: true },
  { kind: "unschedule" },
  { kind: "pause", reason: ODD },
  { kind: "resume", reason: ODD },
  { kind: "restart", onlyIfPending: false },
  { kind: "restart", onlyIfPending: true },
  { kind: "restart-member", member: "m1" },
  { kind: "restart-member", member: "m2" },
  { kind: "maintenance", member: "m1", reason: "" },
  { kind: "maintenance", member: "m2", reason: ODD },
  { kind: "start", member: "m2" },
  { kind: "start", member: "m3" },
  { kind: "backup" },
  ...(["pause", "resume", "cancel"] as const).map((verb) => ({
    kind: "operation" as const,
    verb,
    id: ID,
  })),
];

const directory = mkdtempSync(join(tmpdir(), "plans-"));
const socket = join(directory, "api.sock");
const member = await startFakeMember();
const writes: unknown[] = [];
const recorder = Bun.serve({
  unix: socket,
  async fetch(request) {
    const { pathname, search } = new URL(request.url);
    if (request.method === "GET")
      return Response.json(
        {
          "/v1/price": { isLoss: false, sentences: [], losses: [] },
          "/v1/cluster": CLUSTER,
          "/v1/members": CLUSTER.members,
          "/v1/operations": [{ id: ID }],
        }[pathname] ?? [],
      );
    // A dry run changes nothing, so the console need not send it.
    if (search.includes("dryRun")) return Response.json({});
    writes.push([request.method, `${pathname}${search}`, JSON.parse((await request.text()) || "{}")]);
    return Response.json({ status: 409, code: "recorded", detail: "Recorded." }, { status: 409 });
  },
});

afterAll(async () => {
  await recorder.stop(true);
  await member.close();
  rmSync(directory, { recursive: true });
});

test.each(ACTS.map((act) => [commandLineOfPlan(actionPlanOf(act, CLUSTER)), act] as const))(
  "%s",
  async (line, act) => {
    const { stdout } = Bun.spawnSync(["sh", "-c", `guacamole() { printf '%s\\n' "$@"; }; ${line}`]);
    writes.length = 0;
    await member.guacamole([...stdout.toString().trimEnd().split("\n"), "--socket", socket]);
    const { route, parts } = actionPlanOf(act, CLUSTER).write;
    const [method, path = ""] = route.split(" ");
    expect(writes).toEqual([
      [method, pathWithQueryOf(path, parts).replaceAll("'", "%27"), (parts as AnyRequestInputs).body ?? {}],
    ]);
  },
);

test("a ticket opens no write that has no button", () => {
  const used = new Set([
    ...ACTS.map((act) => actionPlanOf(act, CLUSTER).write.route),
    "DELETE /v1/console/session",
  ]);
  expect(used).toEqual(new Set(CONSOLE_WRITE_ROUTES));
});

test("a switchover is not sent to another member than the chosen one", () => {
  expect(actionPlanOf({ kind: "switchover", to: "m3", interrupt: false }, CLUSTER).objection).toBe(
    wording("cannot-take-over-now", "m3"),
  );
});

test("nothing is offered on an old answer, or without a leader", () => {
  expect(whyActionsAreDisabled(HEALTHY, false)).toBeNull();
  expect(whyActionsAreDisabled(HEALTHY, true)).toContain(wording("nothing-can-be-changed"));
  expect(whyActionsAreDisabled({ ...HEALTHY, raft: { ...HEALTHY.raft, leader: null } }, false)).toContain(
    wording("read-only"),
  );
});

test.each(ACTS.filter(({ kind }) => ["restart", "restart-member", "maintenance"].includes(kind)))(
  "the member decides whether %j is possible, by a dry run of the same request",
  (act) => {
    const { write, dryRun, objection } = actionPlanOf(act, CLUSTER);
    const { params, body } = write.parts as AnyRequestInputs;
    expect(objection).toBeUndefined();
    expect<unknown>(dryRun).toEqual({
      route: write.route,
      parts: { params, body: { ...(body as object), reason: undefined }, query: { dryRun: true } },
    });
  },
);
