/** Somebody else's PostgreSQL is left alone, however much it looks like ours; and ours is known wherever it lies. */

import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { processState } from "../../src/supervisor/process/process-table.ts";
import {
  allPostgresIn,
  directoryId,
  type OwnProcess,
  signalOwnProcess,
} from "../../src/system/own-processes.ts";
import { MountNamespace } from "../support/hosts/mount-namespace.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { until } from "../support/until.ts";

const INITDB = {
  kind: "initdb",
  clusterId: CLUSTER_ID,
  options: { encoding: "UTF8", locale: "C.UTF-8" },
} as const;
const START = { kind: "start", epoch: epoch(1) } as const;
const STOP = { kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX } as const;
const noNamespace = MountNamespace.refusal();
const skipped = noNamespace === null ? "" : ` (${noNamespace})`;

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
    });

    beforeEach(async () => {
      m1 = await farm.add(`m${crypto.randomUUID().slice(0, 8)}`);
    });

    afterAll(() => farm.remove());

    const program = (name: string) => join(installation.binDirectory, name);

    async function build(): Promise<void> {
      await farm.installCertificates(m1);
      await m1.ask(INITDB);
      await m1.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings: m1.settings() });
    }

    /** A server that nobody manages; `enter` is put before its commands. */
    async function strangerIn(directory: string, enter: readonly string[] = []): Promise<OwnProcess> {
      const quiet = ["-c", "listen_addresses=", "-c", "unix_socket_directories=."];
      const readiness = m1.spawnAsOwner([program("postgres"), "-D", directory, ...quiet], enter);
      const found = await until("the stranger runs", async () => {
        const file = join(directory, "postmaster.pid");
        const pid = Number(Bun.spawnSync([...enter, "head", "-1", file]).stdout.toString());
        if (!readiness.output().includes("ready to accept ")) return null;
        const place = pid > 0 ? directoryId(`/proc/${pid}/cwd`) : null;
        return place === null ? null : (allPostgresIn(place).find((own) => own.pid === pid) ?? null);
      });
      readiness.end();
      return found;
    }

    const lives = ({ pid }: OwnProcess) => processState(pid) !== null;

    async function end(stranger: OwnProcess): Promise<void> {
      signalOwnProcess(stranger, "SIGQUIT");
      await until("the stranger has ended", async () => (lives(stranger) ? null : true));
    }

    test.skipIf(noNamespace !== null)(
      `a server in another container with the same path keeps running through everything here${skipped}`,
      () =>
        MountNamespace.with(async (container) => {
          const { dataDirectory } = m1.paths;
          container.run([
            "mount",
            "-t",
            "tmpfs",
            "-o",
            "mode=0777",
            "guacamole-test",
            dirname(dataDirectory),
          ]);
          m1.runAsOwner([program("initdb"), "-D", dataDirectory], container.enter);
          const stranger = await strangerIn(dataDirectory, container.enter);
          try {
            await build();
            // As if it had been written in another PID namespace: the number is somebody else's here.
            writeFileSync(join(dataDirectory, "postmaster.pid"), `${stranger.pid}\n${dataDirectory}\n1\n`);
            expect((await m1.look()).postmaster).toBeNull();
            const started = await m1.ask(START);
            expect(started.postmaster?.pid).not.toBe(stranger.pid);
            await m1.probed("standby");
            await m1.ask({ kind: "pledge", epoch: epoch(1) });
            await m1.ask(STOP);
            expect(lives(stranger)).toBe(true);
          } finally {
            await end(stranger);
          }
        }),
    );

    test("a foreign server in the data directory is neither taken over nor stopped, and no pledge is given for it", async () => {
      const { dataDirectory } = m1.paths;
      m1.runAsOwner([program("initdb"), "-D", dataDirectory]);
      const stranger = await strangerIn(dataDirectory);
      try {
        // What runs is found at the start of a supervisor, too.
        await m1.endSupervisor("SIGTERM");
        await m1.supervise();
        const report = await m1.look();
        expect(report.postmaster).toBeNull();
        expect(report.dataDirectory.kind).toBe("foreign");
        expect(await m1.refusal(INITDB)).toBe("not-empty");
        expect(await m1.refusal({ kind: "pledge", epoch: epoch(1) })).toBe("foreign");
        expect(await m1.refusal(STOP)).toBe("foreign");
        expect(lives(stranger)).toBe(true);
      } finally {
        await end(stranger);
      }
      await m1.ask(STOP);
    });

    test("data that a clone replaces is not moved over somebody else's files", async () => {
      await build();
      const { asideDirectory } = m1.paths;
      m1.runAsOwner(["mkdir", asideDirectory]);
      m1.runAsOwner(["touch", join(asideDirectory, "precious")]);
      expect((await m1.look()).hasAside).toBe(false);
      expect(await m1.refusal({ kind: "discard-aside" })).toBe("not-empty");
      const source = m1.upstream;
      const clone = {
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source,
      } as const;
      expect(await m1.refusal({ ...clone, replace: "because" })).toBe("not-empty");
      expect(readdirSync(asideDirectory)).toEqual(["precious"]);
    });

    test("a port that another program uses stays its own, and the start reports it", async () => {
      await build();
      const other = Bun.listen({ hostname: "127.0.0.1", port: m1.port, socket: { data: () => undefined } });
      try {
        await expect(m1.ask(START)).rejects.toThrow("Address already in use");
      } finally {
        other.stop(true);
      }
      await m1.ask(START);
    });

    test("guacamole still stops its server after the data directory was moved and replaced by another", async () => {
      await build();
      const { postmaster } = await m1.ask(START);
      await m1.probed("standby");
      const { dataDirectory } = m1.paths;
      const moved = `${dataDirectory}.moved`;
      renameSync(dataDirectory, moved);
      m1.runAsOwner(["cp", "-a", moved, dataDirectory]);
      rmSync(join(dataDirectory, "postmaster.pid"));
      expect((await m1.look()).postmaster?.pid).toBe(postmaster?.pid ?? -1);
      const stopped = await m1.ask(STOP);
      expect(stopped.postmaster).toBeNull();
      expect(processState(postmaster?.pid ?? -1)).toBeNull();
      const movedId = directoryId(moved);
      expect(movedId === null ? null : allPostgresIn(movedId)).toEqual([]);
      await m1.ask(START);
      await m1.probed("standby");
    });

    test.skipIf(noNamespace !== null)(
      `a server on the member's data is found, even if its path there is another${skipped}`,
      () =>
        MountNamespace.with(async (container) => {
          await build();
          const mounted = join(dirname(m1.paths.dataDirectory), "mounted");
          m1.runAsOwner(["mkdir", mounted]);
          container.run(["mount", "--bind", m1.paths.dataDirectory, mounted]);
          const ours = await strangerIn(mounted, container.enter);
          expect((await m1.look()).postmaster?.pid).toBe(ours.pid);
          await m1.ask(STOP);
          expect(lives(ours)).toBe(false);
        }),
    );
  },
);
