/** How `host-jobs.test.ts` drives each kind of job. A kind without an entry does not compile. */
import { expect } from "bun:test";
import { existsSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import { LSN_ZERO } from "../../../src/base/lsn.ts";
import type { JobKind } from "../../../src/supervisor/job-kinds.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { until } from "../until.ts";
import type { HangingPrograms } from "./hanging-programs.ts";
import { CLUSTER_ID, epoch, type TestServer } from "./postgres-farm.ts";

export interface JobScene {
  readonly host: TestServer;
  readonly primary: TestServer;
  readonly programs: HangingPrograms;
  readonly operationId: string;
}

export interface JobCase {
  /** `clone`: stopped data, with a WAL directory of its own. */
  readonly on: "primary" | "empty" | "clone";
  /** Begins a run that lasts as long as one of the `HangingPrograms` hangs. */
  readonly request: (scene: JobScene) => SupervisorRequest | Promise<SupervisorRequest>;
  /** Ends such a run. Absent: `cancel-work` does, by the operation. Null: only the supervisor's end does. */
  readonly cancellation?: SupervisorRequest | null;
  /** Needed if the job has a record: all of it, from wherever a crash has left it, with a check of the result. */
  readonly finish?: (scene: JobScene) => Promise<void>;
}

const STOP = { kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX } as const;
const REIGN = { epoch: epoch(1), timelines: [] };
const TIMELINE = 2 as TimelineId;

export const walDirectoryOf = ({ paths }: TestServer): string => join(dirname(paths.dataDirectory), "wal");

export const cloneRequest = ({ primary }: Pick<JobScene, "primary">): SupervisorRequest => ({
  kind: "clone",
  clusterId: CLUSTER_ID,
  ...REIGN,
  source: primary.upstream,
  replace: "it is a test",
});

export async function untilIdle(host: TestServer): Promise<void> {
  await until("no job runs", async () => ((await host.look()).busy === null ? true : null));
}

function expectWalDisk(host: TestServer, oldData: string, suffix: string): void {
  expect(readlinkSync(join(host.paths.dataDirectory, "pg_wal"))).toBe(walDirectoryOf(host));
  expect(readlinkSync(join(oldData, "pg_wal"))).toBe(walDirectoryOf(host) + suffix);
}

const backupTool = ({ host }: JobScene) =>
  ({ kind: "pg_basebackup", directory: host.socketDirectory, walDirectory: null }) as const;

const backUp = (scene: JobScene) =>
  ({ kind: "make-backup", tool: backupTool(scene), member: "m1", operationId: scene.operationId }) as const;

const complete = ({ programs, operationId }: JobScene) =>
  ({
    kind: "begin-upgrade-step",
    operationId,
    epoch: epoch(1),
    step: "complete",
    to: programs.installation.major,
  }) as const;

const restore = ({ operationId }: JobScene, value: string): SupervisorRequest => ({
  kind: "begin-restore",
  restore: {
    operationId,
    target: { kind: "latest", value: "" },
    source: { kind: "command", value },
    restoreCommand: "false",
    acceptsShorter: true,
  },
});

const rehearse = ({ operationId }: JobScene, value: string): SupervisorRequest => ({
  kind: "begin-rehearsal",
  rehearsal: {
    operationId,
    backup: { name: "b", bytes: 1, startWal: "000000020000000000000001", endedAtMs: 1 },
    source: { kind: "command", value },
    restoreCommand: "false",
    point: { name: "p", timeline: TIMELINE, lsn: LSN_ZERO },
    checks: [],
  },
});

const openCopy = ({ operationId }: JobScene, value: string): SupervisorRequest => ({
  kind: "begin-look-back",
  operationId,
  copy: {
    ...{ target: { kind: "latest", value: "" }, source: { kind: "command", value }, restoreCommand: "false" },
    ...{ bytes: 1, forMs: WAIT_MS_MAX, database: "postgres", table: null, addresses: [] },
  },
});

export const JOB_CASES: Readonly<Record<JobKind, JobCase>> = {
  preparation: {
    on: "empty",
    request: () => ({ kind: "initdb", clusterId: CLUSTER_ID, options: { encoding: "UTF8", locale: "C" } }),
    cancellation: STOP,
  },
  upgrade: {
    on: "primary",
    request: complete,
    async finish(scene) {
      const { host, operationId } = scene;
      await host.ask(complete(scene));
      await untilIdle(host);
      expect((await host.look()).upgrade).toMatchObject({ operationId, state: "done" });
    },
  },
  backup: {
    on: "primary",
    request: backUp,
    async finish(scene) {
      await scene.host.ask(backUp(scene));
      await untilIdle(scene.host);
      const { begun, backups } = await scene.host.backups({ kind: "list-backups", tool: backupTool(scene) });
      expect(begun).toMatchObject({ operationId: scene.operationId, isComplete: true });
      expect(backups.at(-1)?.name).toBe(begun?.name);
      scene.host.runAsOwner(["rm", "-r", join(backupTool(scene).directory, begun?.name ?? "none")]);
    },
  },
  expiry: {
    on: "empty",
    request: ({ programs }) => ({
      kind: "remove-old",
      tool: programs.pgBackRest,
      systemIdentifier: "1",
      step: { kind: "remove-backups", names: ["old"] },
    }),
    cancellation: null,
  },
  clone: {
    on: "clone",
    request: cloneRequest,
    cancellation: STOP,
    async finish(scene) {
      const { host } = scene;
      if (!(await host.look()).hasAside) await host.ask(cloneRequest(scene));
      expect(await host.look()).toMatchObject({ dataDirectory: { kind: "present" }, needsClone: null });
      expectWalDisk(host, host.paths.asideDirectory, ".aside");
    },
  },
  rewind: {
    on: "clone",
    async request({ host, primary }) {
      if ((await host.look()).needsClone !== null) await host.ask(cloneRequest({ primary }));
      const { dataDirectory } = await host.look();
      const forkLsn = dataDirectory.kind === "present" ? dataDirectory.checkpointLsn : LSN_ZERO;
      return { kind: "rewind", ...REIGN, source: primary.upstream, forkTimeline: TIMELINE, forkLsn };
    },
    cancellation: { kind: "hang-up", what: "copy" },
  },
  restore: {
    on: "clone",
    request: (scene) => restore(scene, scene.programs.hang),
    async finish(scene) {
      const { host, primary } = scene;
      const phase = async () => (await host.restore({ kind: "describe-restore" }))?.phase ?? "failed";
      if ((await phase()) === "failed") {
        const from = `-h ${primary.socketDirectory} -p ${primary.port} -U postgres`;
        const copy = `${primary.binDirectory}/pg_basebackup -D %p -c fast --no-sync ${from}`;
        await host.ask(restore({ ...scene, operationId: crypto.randomUUID() }, copy));
        await untilIdle(host);
      }
      await host.ask({ kind: "adopt-restored", epoch: epoch(1) });
      expect(await host.look()).toMatchObject({ dataDirectory: { kind: "present" }, isRestored: true });
      expectWalDisk(host, host.paths.beforeRestoreDirectory, ".before-restore");
    },
  },
  rehearsal: {
    on: "primary",
    request: (scene) => rehearse(scene, scene.programs.hang),
    async finish(scene) {
      await scene.host.ask(rehearse(scene, "mkdir %p"));
      await untilIdle(scene.host);
      expect(await scene.host.rehearsal({ kind: "describe-rehearsal" })).toMatchObject({ phase: "failed" });
      expect(existsSync(scene.host.paths.rehearsalDirectory)).toBe(false);
    },
  },
  copy: {
    on: "primary",
    request: (scene) => openCopy(scene, scene.programs.hang),
    async finish(scene) {
      await scene.host.ask(openCopy(scene, "mkdir %p"));
      await untilIdle(scene.host);
      expect(await scene.host.respond({ kind: "describe-look-back" })).toMatchObject({
        report: { phase: "failed" },
      });
      expect(existsSync(`${scene.host.paths.dataDirectory}.guacamole-copy`)).toBe(false);
    },
  },
};
