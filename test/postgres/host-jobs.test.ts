/**
 * What holds for every kind of job in `supervisor/job-kinds.ts`. A new kind joins by its entry in `job-cases.ts`. The records of earlier
 * releases are in `released-supervisor.test.ts`.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import { JOBS, type JobKind, type JobRules } from "../../src/supervisor/job-kinds.ts";
import { untoldJob } from "../../src/supervisor/process/successor.ts";
import { fillDisk, freeDisk, mountRefusal } from "../support/hosts/small-disk.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { HangingPrograms } from "../support/postgres/hanging-programs.ts";
import {
  cloneRequest,
  JOB_CASES,
  type JobCase,
  type JobScene,
  untilIdle,
  walDirectoryOf,
} from "../support/postgres/job-cases.ts";
import { stderrLog } from "../support/postgres/postgres-clock.ts";
import { epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { untilTrue } from "../support/until.ts";

const DISK_MEGABYTES = mountRefusal() === null ? 512 : null;

let programs: HangingPrograms;
let farm: PostgresFarm;
let primary: TestServer;
let hostCount = 0;

beforeAll(async () => {
  programs = new HangingPrograms(defined(postgresMajors().at(-1), "there is a PostgreSQL to test with"));
  farm = await PostgresFarm.create(programs.installation);
  primary = await farm.addPrimary("m1");
  primary.sql("CHECKPOINT");
  await primary.probe.provision(WAIT_MS_MAX);
});
afterEach(() => programs.release());
afterAll(async () => {
  await farm.remove();
  programs.remove();
});

async function hostFor({ on }: JobCase, megabytes: number | null): Promise<TestServer> {
  hostCount += 1;
  if (on === "primary") return megabytes === null ? primary : farm.addPrimary(`h${hostCount}`, {}, megabytes);
  const host = await farm.add(`h${hostCount}`, megabytes);
  if (on === "empty") return host;
  await farm.installCertificates(host);
  await host.ask(cloneRequest({ primary }));
  await host.follow(primary, epoch(1));
  const link = join(host.paths.dataDirectory, "pg_wal");
  host.runAsOwner(["mv", link, walDirectoryOf(host)]);
  host.runAsOwner(["ln", "-s", walDirectoryOf(host), link]);
  return host;
}

const sceneOn = (host: TestServer): JobScene => ({
  host,
  primary,
  programs,
  operationId: crypto.randomUUID(),
});

/** Resolves when the job's program hangs. Some requests are answered only at the end, or never by a supervisor that is killed. */
async function hold(job: JobCase, scene: JobScene) {
  const request = await job.request(scene);
  programs.hold();
  const answers: unknown[] = [];
  const note = (answer: unknown) => answers.push(answer);
  const answered = scene.host.respond(request).then(note, note);
  await untilTrue("its program hangs", async () => {
    expect(answers).not.toContainEqual(expect.objectContaining({ ok: false }));
    if (programs.states.length > 0) return true;
    if (answers.length > 0) expect((await scene.host.look()).busy).not.toBeNull();
    return false;
  });
  // The program may be faster than its note. An answer comes after that.
  await scene.host.look();
  return { request, answered };
}

const untilEnded = () => untilTrue("its program has ended", () => !programs.states.includes("hangs"));

async function restart(host: TestServer, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
  await host.endSupervisor(signal);
  await host.supervise();
}

async function cancel({ cancellation }: JobCase, { host, operationId }: JobScene): Promise<void> {
  if (cancellation === null) await restart(host, "SIGTERM");
  else await host.ask(cancellation ?? { kind: "cancel-work", operationId });
  await untilEnded();
}

/** `busy` does not show a cancelled run that still cleans up, so the next supervisor does the rest. */
async function reset(host: TestServer): Promise<void> {
  programs.release();
  await restart(host, "SIGTERM");
  await untilIdle(host);
}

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
    if (kind === "backup" || kind === "restore")
      expect(untoldJob({ paths: host.paths, log: stderrLog })).toBe(rules.doing);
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
      const refusal = { ok: false, message: "it was cancelled" };
      expect(await host.respond(await job.request(scene))).toMatchObject(refusal);
      expect(programs.states).toEqual([]);
    });

  test("leaves no program behind when its supervisor is killed", async () => {
    await hold(job, sceneOn(host));
    await restart(host, "SIGKILL");
    await untilEnded();
    await untilIdle(host);
  });

  test.skipIf(DISK_MEGABYTES === null)("ends on a full disk, and runs again afterwards", async () => {
    const disk = { dataDirectory: dirname(host.paths.dataDirectory) };
    for (const isFull of [true, false]) {
      const scene = sceneOn(host);
      const { answered } = await hold(job, scene);
      if (isFull) fillDisk(disk);
      await cancel(job, scene);
      await answered;
      await untilIdle(host);
      freeDisk(disk);
      await reset(host);
    }
  });

  if (rules.record !== undefined)
    test("is finished by the next supervisor, after whichever record the last one was killed", async () => {
      const finish = defined(job.finish, "a job with a record says how it is finished");
      for (let saves = 1; ; saves += 1) {
        const scene = sceneOn(await hostFor(job, null));
        const file = join(dirname(scene.host.paths.dataDirectory), "saves-left");
        writeFileSync(file, `${saves}`);
        chmodSync(file, 0o666);
        const [first] = await Promise.allSettled([finish(scene)]);
        const wasKilled = readFileSync(file, "utf8") === "0";
        rmSync(file);
        if (!wasKilled) {
          expect({ first, wasEverKilled: saves > 1 }).toMatchObject({
            first: { status: "fulfilled" },
            wasEverKilled: true,
          });
          return;
        }
        await scene.host.superviseAfterCrash();
        await untilIdle(scene.host);
        await finish(scene);
        const home = readdirSync(dirname(scene.host.paths.dataDirectory));
        expect(home.filter((name) => /\.(?:clone-tmp|restored|upgrade)$/.test(name))).toEqual([]);
      }
    });
});

test("a rehearsal gives way to a restore, and neither it nor a removal of backups begins meanwhile", async () => {
  const [rehearsal, restore] = [sceneOn(primary), sceneOn(primary)];
  await hold(JOB_CASES.rehearsal, rehearsal);
  await hold(JOB_CASES.restore, restore);
  expect(await primary.rehearsal({ kind: "describe-rehearsal" })).toMatchObject({
    phase: "failed",
    message: `it has given way: ${JOBS.restore.doing}`,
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
