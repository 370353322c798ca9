/** The executable for arm64, under emulation. PostgreSQL is this machine's. */
import { afterAll, describe, expect, test } from "bun:test";
import { chmodSync, existsSync, mkdirSync, readdirSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import type { LocalCluster } from "../../src/demo/local-cluster.ts";
import { archiveOf, makeOwned, withBackupDirectory } from "../support/backup/backup-tools.ts";
import { describeLife, newestPostgres } from "../support/cluster-life.ts";
import { Arm64, whyNoArm64, whyNoOwnFormats } from "../support/hosts/arm64-emulator.ts";
import { PatientCluster } from "../support/patient-cluster.ts";
import { nextPort } from "../support/ports-in-turn.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { bareEnvironment, guacamole, runBinary } from "../support/tested-binary.ts";
import { wording } from "../support/wording/wording.ts";

const refusal = whyNoArm64();
const memberRefusal = refusal ?? whyNoOwnFormats();
const arm64 = refusal === null ? new Arm64() : null;
const enter = (memberRefusal === null ? await arm64?.enterable() : null) ?? [];
afterAll(() => arm64?.remove());

const { directory = "", executable = "", emulate = [] } = arm64 ?? {};

function emulated(...command: readonly string[]) {
  return runBinary("env", ...command);
}

describe.skipIf(refusal !== null)(
  `the executable for arm64${refusal === null ? "" : ` (${refusal})`}`,
  () => {
    test.each(["--help", "monitoring rules"])("'%s' prints what it prints here", async (words) => {
      const args = words.split(" ");
      expect(await emulated(...emulate, executable, ...args)).toEqual(await guacamole(...args));
    });

    test("its calls of the C library work", async () => {
      const place = join(directory, "calls");
      mkdirSync(place);
      chmodSync(place, 0o777);
      const script = join(import.meta.dir, "../support/hosts/libc-calls.ts");
      const { stdout, stderr } = await emulated("BUN_BE_BUN=1", ...emulate, executable, script, place);
      expect(stderr).toBe("");
      expect(JSON.parse(stdout)).toEqual({
        architecture: "arm64",
        ...{ locks: true, processes: true, pipes: true, clocks: true },
        ...{ owners: true, flags: true, connections: true },
        datagrams: [
          wording("there-is-no-such-socket"),
          wording("it-is-no-socket"),
          wording("error-of-system", "9"),
        ],
      });
    });
  },
);

function make(): LocalCluster {
  return withBackupDirectory(
    new PatientCluster({
      size: 1,
      command: [...emulate, executable],
      hosts: [{ address: "127.0.0.1", enter }],
      binDirectory: newestPostgres().binDirectory,
      environment: bareEnvironment(),
      clock: realClock,
      randomInteger: nextPort,
      prefix: "guacamole-e2e-",
    }),
  );
}

const isEmulated = (pid: number | null | undefined) => readlinkSync(`/proc/${pid}/exe`) === emulate[0];

describeLife(
  "a member for arm64",
  make,
  (part) => {
    part("it starts its supervisor and PostgreSQL, and the machine learns no new format", async (life) => {
      const m1 = life.cluster.member("m1");
      // Under emulation the answer may come later than the client waits. The status then shows the result.
      await life.form().catch((error) => expect(error).toMatchObject({ exitCode: 6 }));
      // Under emulation its supervisor may start later than the request would wait.
      await life.seen("it knows its data", ({ members }) => members.every(({ state }) => state === "empty"));
      await life.cluster.initialize();
      await life.untilWhole();
      expect([m1.process?.pid, life.cluster.supervisorPid(m1)].map(isEmulated)).toEqual([true, true]);
      expect(await life.sql(m1, "CREATE TABLE kept AS SELECT 'row' AS it; TABLE kept")).toBe("row");
      expect(existsSync("/proc/sys/fs/binfmt_misc/guacamole-arm64")).toBe(false);
    });

    part("it archives, makes a backup and rehearses it, each by starting itself", async (life) => {
      const setting = ["backup", "set", "--archive-dir", makeOwned(archiveOf(life)), "--restart"];
      await life.until("emulation is fast enough for the trial of the archive", async () => {
        const { exitCode, stderr } = await life.ask(life.cluster.member("m1"), ...setting);
        if (exitCode !== 0) expect(stderr).toContain("try again");
        return exitCode === 0;
      });
      await life.untilWhole();
      await life.command("backup", "create");
      // A backup streams its own WAL, so it may end before the archiver has stored a file.
      await life.until("WAL is archived", async () =>
        readdirSync(archiveOf(life)).some((name) => /^[0-9A-F]{24}/.test(name)),
      );
      await life.command("backup", "rehearse");
    });

    part("the next supervisor finds PostgreSQL, and notices its crash", async (life) => {
      const { cluster } = life;
      const m1 = cluster.member("m1");
      const [supervisor, postmaster] = [cluster.supervisorPid(m1), cluster.postmasterPid(m1)];
      process.kill(defined(supervisor, "it runs"), "SIGKILL");
      await life.until("another one listens", async () => life.countEvents(m1, "supervisor.listening") === 2);
      await life.untilWhole();
      expect(cluster.postmasterPid(m1)).toBe(postmaster);
      cluster.killPostmaster(m1);
      await life.until("it runs again", async () => (cluster.postmasterPid(m1) ?? postmaster) !== postmaster);
      await life.until("it writes", async () => (await life.sql(m1, "INSERT INTO kept TABLE kept")) === "");
      m1.process?.kill("SIGTERM");
      expect(await m1.process?.exited).toBe(0);
    });
  },
  memberRefusal,
);
