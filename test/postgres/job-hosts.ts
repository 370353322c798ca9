/** Hosts on which the tests hold, cancel and kill jobs. */
import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import { JOBS, type JobKind, type JobRules } from "../../src/supervisor/job-kinds.ts";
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
import { epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { untilTrue } from "../support/until.ts";

export const DISK_MEGABYTES = mountRefusal() === null ? 512 : null;

export let programs: HangingPrograms;
let farm: PostgresFarm;
export let primary: TestServer;
let hostCount = 0;

/** Starts the primary and the hanging programs for the tests of a file. */
export function useJobHosts(): void {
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
}

export async function hostFor({ on }: JobCase, megabytes: number | null): Promise<TestServer> {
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

export const sceneOn = (host: TestServer): JobScene => ({
  host,
  primary,
  programs,
  operationId: crypto.randomUUID(),
});

/** Resolves when the job's program hangs. Some requests are answered only at the end, or never by a supervisor that is killed. */
export async function hold(job: JobCase, scene: JobScene) {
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

export const untilEnded = () => untilTrue("its program has ended", () => !programs.states.includes("hangs"));

export async function restart(host: TestServer, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
  await host.endSupervisor(signal);
  await host.supervise();
}

export async function cancel({ cancellation }: JobCase, { host, operationId }: JobScene): Promise<void> {
  if (cancellation === null) await restart(host, "SIGTERM");
  else await host.ask(cancellation ?? { kind: "cancel-work", operationId });
  await untilEnded();
}

/** `busy` does not show a cancelled run that still cleans up, so the next supervisor does the rest. */
export async function reset(host: TestServer): Promise<void> {
  programs.release();
  await restart(host, "SIGTERM");
  await untilIdle(host);
}

/** Declares the tests of a full disk and of a kill after each record. The disk is that of the host which `hostOf` returns. */
export function testTroubles(kind: JobKind, hostOf: () => TestServer): void {
  const job = JOB_CASES[kind];
  const rules: JobRules = JOBS[kind];

  test.skipIf(DISK_MEGABYTES === null)(
    "ends on a full disk, and runs again afterwards (needs mounts)",
    async () => {
      const host = hostOf();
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
    },
  );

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
}
