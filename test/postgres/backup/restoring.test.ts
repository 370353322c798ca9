/** Restores that meet trouble on the host: no data is lost, and the supervisor goes on. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, linkSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mountRefusal } from "../../support/hosts/small-disk.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { allMajors, postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";

const target = { kind: "latest", value: "" } as const;
const noMount = mountRefusal();
const [installation] = postgresMajors();

describe.skipIf(noMount !== null)(
  `a disk is mounted at the data directory${noMount === null ? "" : ` (${noMount})`}`,
  () => {
    let farm: PostgresFarm;
    let m1: TestServer;

    beforeAll(async () => {
      if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
      farm = await PostgresFarm.create(installation);
      m1 = await farm.addPrimary("m1");
      await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      const { dataDirectory } = m1.paths;
      Bun.spawnSync(["mount", "--bind", dataDirectory, dataDirectory]);
    });

    afterAll(async () => {
      Bun.spawnSync(["umount", "--lazy", m1.paths.dataDirectory]);
      await farm.remove();
    });

    test("a restore is refused before anything is copied", async () => {
      const source = { kind: "command", value: "mkdir %p" } as const;
      const restore = { target, source, restoreCommand: "false" };
      expect(await m1.refusal({ kind: "begin-restore", restore })).toBe("unavailable");
      expect(existsSync(m1.paths.restoreDirectory)).toBe(false);
    });

    test("a supervisor that died before the exchange gives it up", async () => {
      await m1.endSupervisor("SIGKILL");
      m1.runAsOwner(["cp", "-a", m1.paths.dataDirectory, m1.paths.restoreDirectory]);
      const position = { timeline: 1, lsn: "0/3000000" };
      const kept = { phase: "moving", target, reached: null, position, problem: null };
      writeFileSync(m1.paths.restoreFile, JSON.stringify(kept));
      await m1.supervise();
      const answer = await m1.restore({ kind: "describe-restore" });
      expect(answer).toMatchObject({ phase: "failed", keptIn: null });
      expect(answer?.problem).toContain(wording("could-not-be-put", "EBUSY"));
      expect(existsSync(join(m1.paths.dataDirectory, "PG_VERSION"))).toBe(true);
      await m1.ask({ kind: "start", epoch: epoch(1) });
    });
  },
);

describe("data that only a clone can repair", () => {
  let farm: PostgresFarm;
  let m1: TestServer;

  beforeAll(async () => {
    if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
    farm = await PostgresFarm.create(installation);
    m1 = await farm.addPrimary("m1");
  });

  afterAll(async () => {
    await farm.remove();
  });

  test("counts no more once somebody has restored a backup in its place", async () => {
    const { dataDirectory, rewindMarkFile, distrustedFile } = m1.paths;
    const backup = `${dataDirectory}.backup`;
    m1.sql("CREATE TABLE kept AS SELECT 1 AS x");
    const from = ["-h", m1.socketDirectory, "-p", String(m1.port), "-U", "postgres"];
    m1.runAsOwner([join(m1.binDirectory, "pg_basebackup"), "-D", backup, "-c", "fast", ...from]);
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    await m1.endSupervisor("SIGKILL");

    const directory = { kind: "foreign", detail: "half rewound" };
    writeFileSync(rewindMarkFile, JSON.stringify({ reason: "a rewind was interrupted", directory }));
    linkSync(join(dataDirectory, "global", "pg_control"), distrustedFile);
    await m1.supervise();
    expect(await m1.look()).toMatchObject({ needsClone: verbatim("a rewind was interrupted") });

    rmSync(dataDirectory, { recursive: true });
    renameSync(backup, dataDirectory);
    const { needsClone, foundRestore } = await m1.look();
    expect(needsClone).toBeNull();
    expect(foundRestore?.foundBy).toContain(wording("which-this-member-had"));
  });
});

test("a backup that was recovered by itself raises no alarm once the right data is back", async () => {
  if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
  const farm = await PostgresFarm.create(installation);
  try {
    const m1 = await farm.addPrimary("m1");
    const { dataDirectory } = m1.paths;
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    m1.runAsOwner(["cp", "-a", dataDirectory, `${dataDirectory}.right`]);
    m1.runAsOwner(["touch", join(dataDirectory, "recovery.signal")]);
    expect(await m1.refusal({ kind: "start", epoch: epoch(1) })).toBe("unavailable");
    const phase = await until("its recovery has ended", async () => {
      const { phase: now = null } = (await m1.look()).foundRestore ?? {};
      return now === "recovering" ? null : now;
    });

    // A second one cannot be recovered, and is not taken as it is.
    m1.runAsOwner(["cp", "-a", `${dataDirectory}.right`, dataDirectory]);
    m1.runAsOwner(["touch", join(dataDirectory, "recovery.signal")]);
    for (const kind of ["start", "adopt-restored"] as const)
      expect(await m1.refusal({ kind, epoch: epoch(1) })).toBe("unavailable");
    expect((await m1.look()).foundRestore?.problem).toContain(
      wording("guacamole-restore-forget-name-removes"),
    );
    rmSync(dataDirectory, { recursive: true });

    renameSync(`${dataDirectory}.right`, dataDirectory);
    const { foundRestore, isRestored } = await m1.ask({ kind: "start", epoch: epoch(1) });
    expect({ foundRestore, isRestored }).toEqual({ foundRestore: undefined, isRestored: undefined });
    expect(await m1.restore({ kind: "describe-restore" })).toMatchObject({ phase });
  } finally {
    await farm.remove();
  }
});

test("a clone that replaces restored data on its way does not count as restored", async () => {
  if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
  const farm = await PostgresFarm.create(installation);
  try {
    const m1 = await farm.addPrimary("m1");
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    await m1.endSupervisor("SIGKILL");
    const position = { timeline: 1, lsn: "0/3000000" };
    const kept = { phase: "moving", target, reached: null, position, problem: null };
    writeFileSync(m1.paths.restoreFile, JSON.stringify(kept));
    const cloned = JSON.stringify({ epoch: 1, timelines: [] });
    writeFileSync(join(m1.paths.stateDirectory, "clone-complete.json"), cloned);
    await m1.supervise();
    expect(await m1.restore({ kind: "describe-restore" })).toMatchObject({ phase: "failed" });
    expect((await m1.look()).isRestored).toBeUndefined();
  } finally {
    await farm.remove();
  }
});

test("a recovery that ends just before the end of a segment keeps its first segment for the archive", async () => {
  if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
  const farm = await PostgresFarm.create(installation);
  try {
    const m1 = await farm.addPrimary("m1");
    // As on a new host, where no member's configuration is there yet.
    m1.sql("ALTER SYSTEM SET wal_keep_size = 0");
    m1.sql("ALTER SYSTEM SET restore_command = 'false'");
    m1.sql(`DO $$ DECLARE
      size bigint := (SELECT bytes_per_wal_segment FROM pg_control_init()); room bigint;
    BEGIN LOOP
      room := size - (pg_current_wal_insert_lsn() - '0/0')::bigint % size;
      EXIT WHEN room BETWEEN 250 AND 330;
      PERFORM pg_logical_emit_message(false, 'p', repeat('x', CASE WHEN room > 9000 THEN 8000 ELSE 0 END));
    END LOOP; END $$`);
    const last = m1.sql("SELECT pg_walfile_name(pg_current_wal_insert_lsn())");
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    m1.runAsOwner(["touch", join(m1.paths.dataDirectory, "recovery.signal")]);
    expect(await m1.refusal({ kind: "start", epoch: epoch(1) })).toBe("unavailable");
    await until("its recovery has ended", async () =>
      (await m1.look()).foundRestore?.phase === "recovering" ? null : true,
    );
    const newTimeline = (Number.parseInt(last.slice(0, 8), 16) + 1).toString(16).padStart(8, "0");
    expect(readdirSync(join(m1.paths.restoreDirectory, "pg_wal"))).toContain(newTimeline + last.slice(8));
  } finally {
    await farm.remove();
  }
});

const [oldest, ...later] = allMajors();

describe.skipIf(later.length === 0)(
  "a host without data that has chosen another major (needs two major versions)",
  () => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let backup: string;

    async function loseData(): Promise<void> {
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });
      await m1.endSupervisor("SIGKILL");
      rmSync(m1.paths.dataDirectory, { recursive: true, force: true });
      rmSync(m1.paths.restoreFile, { force: true });
      await m1.supervise(undefined, later.at(-1)?.binDirectory);
    }

    beforeAll(async () => {
      if (oldest === undefined) throw new Error("there is a PostgreSQL to test with");
      farm = await PostgresFarm.create(oldest);
      m1 = await farm.addPrimary("m1");
      backup = `${m1.paths.dataDirectory}.backup`;
      m1.sql("CREATE TABLE kept AS SELECT 1 AS x");
      const from = ["-h", m1.socketDirectory, "-p", String(m1.port), "-U", "postgres"];
      m1.runAsOwner([join(m1.binDirectory, "pg_basebackup"), "-D", backup, "-c", "fast", "-N", ...from]);
    });

    afterAll(() => farm.remove());

    test("recovers a backup with the programs of that backup, and runs it with them after a restart", async () => {
      await loseData();
      await m1.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings: m1.settings() });
      const source = { kind: "directory", value: backup } as const;
      const restore = { target, source, restoreCommand: "false", acceptsShorter: true } as const;
      await m1.restore({ kind: "begin-restore", restore });
      const ended = await until("the restore has ended", async () => {
        const report = await m1.restore({ kind: "describe-restore" });
        return report?.phase === "ready" || report?.phase === "failed" ? report : null;
      });
      expect(ended.problem).toBeNull();
      await m1.endSupervisor("SIGKILL");
      await m1.supervise(undefined, later.at(-1)?.binDirectory);
      await m1.restore({ kind: "adopt-restored", epoch: epoch(1), clusterId: CLUSTER_ID });
      await m1.ask({ kind: "configure", epoch: epoch(2), timelines: [], settings: m1.settings() });
      await m1.ask({ kind: "start", epoch: epoch(2) });
      await m1.probed("standby");
      expect(m1.sql("TABLE kept")).toBe("1");
    });

    test("takes the programs of a backup that somebody puts in place", async () => {
      await loseData();
      renameSync(backup, m1.paths.dataDirectory);
      expect((await m1.look()).dataDirectory.kind).not.toBe("foreign");
    });
  },
);
