import { expect, spyOn, test } from "bun:test";
import * as adopting from "../../../../src/api/backup/adopt-restored.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { MemberId, TimelineId } from "../../../../src/base/ids.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { RestoreRequest } from "../../../../src/cluster/backup/restore.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { findBlockingOperation } from "../../../../src/cluster/history/admit.ts";
import type { Operation } from "../../../../src/cluster/state.ts";
import { decideHostOperationUpdate } from "../../../../src/decision/backup/follow-host-operation.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  applyCommands,
  createFake,
  M2,
  M3,
  OPERATOR,
  observed,
  PRIMARY,
  pollingClock,
  read,
  reignOf,
  request,
  stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const NOW_MS = Date.parse("2027-02-01T00:00:00Z");
const REPORT = {
  phase: "copying",
  target: { kind: "latest", value: "" },
  reached: null,
  position: null,
  problem: null,
  keptIn: null,
} as const;

/** @returns also the questions that change something on a host. */
function cluster() {
  const fake = createFake({ clock: { ...pollingClock(), wallMs: () => NOW_MS } });
  const spec = {
    ...SHORT_SPEC,
    postgres: { parameters: { cluster: { restore_command: "KEY=hunter2 fetch %f %p" } } },
  };
  fake.state = stateOf({
    spec: spec as never,
    reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors: [] } }),
  });
  applyCommands(fake);
  const asked: { readonly memberId: MemberId; readonly restore?: RestoreRequest }[] = [];
  fake.hosts.restore = (memberId, question) => {
    if (question.kind !== "describe-restore") asked.push({ memberId, ...question });
    const [begun] = asked;
    const output =
      question.kind === "describe-restore" && question.withOutput === true ? { output: "hunter2" } : {};
    return ok(
      begun?.memberId === memberId
        ? { ...REPORT, operationId: begun.restore?.operationId ?? "", ...output }
        : null,
    );
  };
  return { fake, asked };
}

test.each([
  ["2027-02-30 25:61", wording("is-not-valid-time")],
  ["31.01.2027 14:03", wording("is-not-time")],
  ["2027-02-01 00:01", wording("target-is-in-future")],
])("the target %s is refused before anything is copied", async (to, why) => {
  const { fake, asked } = cluster();
  const answer = await request(fake, "POST", "/v1/restore", { to, from: "/backup" });
  expect([answer.status, (await read<ProblemDocument>(answer)).detail]).toEqual([
    422,
    expect.stringContaining(why),
  ]);
  expect([asked, fake.state?.operations]).toEqual([[], []]);
});

test.each(["14:03", "14:03:00.000001", "14:03Z", "14:03 UTC", "15:03+01", "15:03 +01:00", "13:03:00-0100"])(
  "the time %s is read as PostgreSQL reads it",
  async (time) => {
    const { fake, asked } = cluster();
    await request(fake, "POST", "/v1/restore", { to: `2027-01-31 ${time}`, from: "/backup" });
    expect(asked[0]?.restore?.atMs).toBe(Date.parse("2027-01-31T14:03:00Z"));
  },
);

test("a repeated request restores once, and the record has no command (R6, R7)", async () => {
  const { fake, asked } = cluster();
  const send = () =>
    request(
      fake,
      "POST",
      "/v1/restore",
      { latest: true, command: "KEY=hunter2 bring %p" },
      { "idempotency-key": "k" },
    );
  const first = await read<{ operation: string }>(await send());
  fake.outcomes.set(first.operation, { ok: true });
  expect(await read<object>(await send())).toMatchObject({ member: "m3", operation: first.operation });
  expect(asked.length).toBe(1);
  expect(fake.state?.operations).toMatchObject([{ id: first.operation, kind: "restore", memberId: M3 }]);
  expect(JSON.stringify(fake.commands)).not.toContain("hunter2");
  expect(
    findBlockingOperation(fake.state ?? stateOf(), { kind: "reinitialize", memberId: M3, phase: "cloning" }),
  ).toBeNull();
  const sees = async (token: string) =>
    (await (await request(fake, "GET", "/v1/restore", undefined, {}, token)).text()).includes("hunter2");
  expect([await sees(VIEWER), await sees(OPERATOR), await sees(ADMIN)]).toEqual([false, false, true]);
});

test("a repeated adoption does not take a temporary copy for the restore", async () => {
  const { fake } = cluster();
  using _adoption = spyOn(adopting, "adoptRestored").mockResolvedValue(REPORT);
  const send = () => request(fake, "POST", "/v1/restore/adopt", { member: "m2" }, { "idempotency-key": "k" });
  expect((await send()).status).toBe(202);
  for (const { id } of fake.commands) fake.outcomes.set(id, { ok: true });
  fake.hosts["look-back"] = () => ok({ operationId: "copy", phase: "open", message: "", target: "latest" });
  expect(await read<object>(await send())).toMatchObject({ code: "stale-operation" });
});

test("of two requests with one key at the same time, one restores (R6)", async () => {
  const { fake, asked } = cluster();
  const send = () =>
    request(fake, "POST", "/v1/restore", { latest: true, from: "/backup" }, { "idempotency-key": "k" });
  const answers = await Promise.all([send(), send()]);
  expect([answers.map(({ status }) => status).sort(), asked.length]).toEqual([[202, 409], 1]);
  expect(fake.state?.operations).toMatchObject([{ status: "running" }]);
});

test("a primary that cannot be asked for its last WAL is no sign that the archive has it (R2)", async () => {
  const { fake, asked } = cluster();
  fake.hosts.prepare = () => err("too many clients");
  const refused = await request(fake, "POST", "/v1/restore", { latest: true, from: "/backup" });
  expect([(await read<ProblemDocument>(refused)).code, asked]).toEqual(["archive-behind", []]);
  await request(fake, "POST", "/v1/restore", { latest: true, from: "/backup", acceptShorter: true });
  expect(asked[0]?.restore).toMatchObject({ endLsn: PRIMARY.writtenLsn, isEndUnknown: true });
});

/** A cluster in which m3 is promoted while the primary is asked to archive its WAL. */
function clusterThatFailsOver() {
  const { fake, asked } = cluster();
  const ancestors = [{ timeline: PRIMARY.timeline, endLsn: PRIMARY.writtenLsn }];
  const lineage = { timeline: (PRIMARY.timeline + 1) as TimelineId, ancestors };
  fake.hosts.prepare = () => {
    fake.state = stateOf({ ...fake.state, reign: reignOf({ primaryId: M3, lineage }) });
    fake.observations.set(M3, observed(statusOf(M3, { ...PRIMARY, ...lineage })));
    return ok(null);
  };
  return { fake, asked };
}

test.each([
  ["/v1/restore", {}],
  ["/v1/restore", { acceptShorter: true }],
  ["/v1/restore/copies", {}],
])("%s with %j does not take the timeline from before a failover for the latest", async (path, more) => {
  const { fake, asked } = clusterThatFailsOver();
  const body = { latest: true, from: "/backup", ...more };
  const refused = await request(fake, "POST", path, body);
  expect([(await read<ProblemDocument>(refused)).code, asked]).toEqual(["restore-refused", []]);
  expect(fake.state?.operations).toMatchObject([{ status: "failed" }]);
});

test("a restore that is repeated after a failover follows the new timeline on a standby", async () => {
  const { fake, asked } = clusterThatFailsOver();
  const send = () => request(fake, "POST", "/v1/restore", { latest: true, from: "/backup" });
  expect([(await send()).status, (await send()).status]).toEqual([409, 202]);
  expect(asked).toMatchObject([{ memberId: M2, restore: { history: { timeline: PRIMARY.timeline + 1 } } }]);
});

test("a failover does not refuse the restore of an earlier timeline, whose end stays unknown", async () => {
  const { fake, asked } = clusterThatFailsOver();
  const timeline = PRIMARY.timeline - 1;
  await request(fake, "POST", "/v1/restore", { latest: true, from: "/backup", timeline });
  expect(asked[0]?.restore).toMatchObject({ history: { timeline }, lastWal: null });
});

test("cancelling a temporary copy needs the scope that closing it needs", async () => {
  const { fake } = cluster();
  fake.hosts["look-back"] = () => ok(null);
  const opened = await request(fake, "POST", "/v1/restore/copies", {
    to: "2027-01-31 14:03",
    from: "/backup",
  });
  const path = `/v1/operations/${(await read<Operation>(opened)).id}/cancel`;
  expect((await request(fake, "POST", path, {}, {}, OPERATOR)).status).toBe(403);
  expect((await request(fake, "POST", path, {})).status).toBe(200);
});

test("without a majority no data changes places", async () => {
  const { fake, asked } = cluster();
  fake.barrier = { kind: "no-leader", reason: "alone" } as never;
  expect((await request(fake, "POST", "/v1/restore/adopt", { member: "m2" })).status).toBe(503);
  expect(asked).toEqual([]);
});

test("hourly backups push no other operation out", () => {
  let { state } = cluster().fake;
  const run = (change: Change & { readonly operationId: string }) => {
    ({ state } = apply(state, { id: `${change.kind} ${change.operationId}`, atMs: 0, by: "ann", change }));
  };
  const begin = { kind: "begin-host-operation", memberId: M2, detail: "", attempt: "" } as const;
  run({ ...begin, operationId: "restore", operationKind: "restore" });
  for (let hour = 0; hour < 100; hour += 1) {
    run({ ...begin, operationId: `${hour}`, operationKind: "backup" });
    run({ kind: "finish-operation", operationId: `${hour}`, status: "succeeded", message: "" });
  }
  expect(state?.operations[0]?.id).toBe("restore");
});

test("a backup has succeeded only if it is there, and work that nobody reports fails (R6)", () => {
  const operation = { id: "op", kind: "backup", memberId: M2, phase: "copying" } as Operation;
  const report = {
    directory: "/backup",
    backups: [],
    running: null,
    problem: null,
    begun: { name: "b", operationId: "op" },
  };
  const step = (over: object) =>
    decideHostOperationUpdate({
      operation,
      reign: null,
      backups: report,
      restore: null,
      seenForMs: 0,
      silentForMs: 0,
      ...over,
    });
  expect(step({})).toMatchObject({
    status: "failed",
    message: wording("backup-is-not-in-directory", "b", "/backup"),
  });
  expect(
    step({ backups: { ...report, begun: { name: "b", operationId: "op", isComplete: true } } }),
  ).toMatchObject({ status: "succeeded" });
  const running = { ...report, running: { name: "b", doneBytes: 2 ** 20, totalBytes: 2 ** 22 } };
  expect(step({ backups: running })).toBeNull();
  expect(step({ backups: running, silentForMs: 10_000 })).toMatchObject({
    message: wording("of-mb-copied", "1", "4"),
  });
  expect(step({ backups: null })).toMatchObject({ status: "failed" });
  const starting = { backups: null, operation: { ...operation, phase: "starting" } };
  expect(step(starting)).toBeNull();
  expect(step({ ...starting, seenForMs: 120_000 })).toMatchObject({ status: "failed" });
});
