/**
 * What holds for every kind of job in `supervisor/job-kinds.ts`. A new kind joins by its entry in `job-cases.ts`. The records of earlier
 * releases are in `released-supervisor.test.ts`.
 */

import { beforeAll, describe, expect, test } from "bun:test";
import { JOBS, type JobKind, type JobRules } from "../../src/supervisor/job-kinds.ts";
import { JOB_CASES, untilIdle } from "../support/postgres/job-cases.ts";
import type { TestServer } from "../support/postgres/postgres-farm.ts";
import { wording } from "../support/wording/wording.ts";
import {
  cancel,
  DISK_MEGABYTES,
  hold,
  hostFor,
  primary,
  programs,
  reset,
  restart,
  sceneOn,
  testTroubles,
  untilEnded,
  useJobHosts,
} from "./job-hosts.ts";

useJobHosts();

describe.each(Object.keys(JOBS) as JobKind[])("the job '%s'", (kind) => {
  const job = JOB_CASES[kind];
  const rules: JobRules = JOBS[kind];
  const hasOperation = job.cancellation === undefined;
  let host: TestServer;

  beforeAll(async () => {
    host = await hostFor(job, DISK_MEGABYTES);
  });

  test("runs once for a repeated request, holds up a new supervisor in the open, and ends when it is cancelled", async () => {
    const scene = sceneOn(host);
    const { request, answered } = await hold(job, scene);
    if (hasOperation) await host.ask(request);
    const handOver = rules.isExpendable ? null : await host.respond({ kind: "hand-over" });
    expect(handOver?.ok).not.toBe(true);
    const named = hasOperation ? `${rules.doing} (operation ${scene.operationId})` : rules.doing;
    expect((await host.look()).busy).toBe(rules.isExpendable ? null : named);
    expect(programs.states).toEqual(["hangs"]);
    await cancel(job, scene);
    await answered;
    await untilIdle(host);
    expect(programs.states).toEqual(["ended"]);
    await reset(host);
  });

  if (hasOperation)
    test("does not begin if its cancellation came first", async () => {
      const scene = sceneOn(host);
      programs.hold();
      await cancel(job, scene);
      const refusal = { ok: false, message: wording("it-was-cancelled") };
      expect(await host.respond(await job.request(scene))).toMatchObject(refusal);
      expect(programs.states).toEqual([]);
    });

  test("leaves no program behind when its supervisor is killed", async () => {
    await hold(job, sceneOn(host));
    await restart(host, "SIGKILL");
    await untilEnded();
    await untilIdle(host);
  });

  // All kinds bear these in the same way. The others are in `host-job-troubles.test.ts`.
  if (kind === "backup") testTroubles(kind, () => host);
});

test("a rehearsal gives way to a restore, and neither it nor a removal of backups begins meanwhile", async () => {
  const [rehearsal, restore] = [sceneOn(primary), sceneOn(primary)];
  await hold(JOB_CASES.rehearsal, rehearsal);
  await hold(JOB_CASES.restore, restore);
  expect(await primary.rehearsal({ kind: "describe-rehearsal" })).toMatchObject({
    phase: "failed",
    message: wording("it-has-given-way", JOBS.restore.doing),
  });
  const again = await primary.respond(await JOB_CASES.rehearsal.request(sceneOn(primary)));
  expect(again).toMatchObject({ ok: false, message: JOBS.restore.doing });
  const removal = await primary.respond(await JOB_CASES.expiry.request(restore));
  expect(removal).toMatchObject({ removal: { isPutOff: true } });
  await cancel(JOB_CASES.restore, restore);
});

test("a restore that waits for its member holds up no new supervisor", async () => {
  const host = await hostFor(JOB_CASES.clone, null);
  const source = { kind: "command", value: `cp -a ${host.paths.dataDirectory} %p` } as const;
  const target = { kind: "latest", value: "" } as const;
  const restore = { target, source, restoreCommand: "false", loneBackup: "b", skipsVerify: true } as const;
  await host.ask({ kind: "begin-restore", restore });
  await untilIdle(host);
  expect(await host.restore({ kind: "describe-restore" })).toMatchObject({ phase: "copying" });
});
