/** Timelines that begin and end within one segment: a standby gets their WAL, and the archive never gets the copies. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { segmentName } from "../../../src/base/wal-names.ts";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../../support/until.ts";

const SEGMENT_BYTES = 16 * 2 ** 20;

const walPathOf = (server: TestServer, ...names: string[]) =>
  join(server.paths.dataDirectory, "pg_wal", ...names);
const archiveOf = (server: TestServer) => join(dirname(server.paths.dataDirectory), "archive");
const stop = (server: TestServer, mode: "fast" | "immediate" = "fast") =>
  server.ask({ kind: "stop", mode, deadlineMs: WAIT_MS_MAX });

/** Each server archives into its own directory, so that the test sees who has offered what. */
async function configure(
  server: TestServer,
  number: number,
  upstream: TestServer | null,
  parameters: ManagedSettings["parameters"] = {},
): Promise<void> {
  server.runAsOwner(["mkdir", "-p", archiveOf(server)]);
  const settings = server.settings({
    upstream: upstream?.upstream ?? null,
    parameters: { archive_mode: "on", archive_command: `touch ${archiveOf(server)}/%f`, ...parameters },
  });
  await server.ask({ kind: "configure", epoch: epoch(number), timelines: [], settings });
}

async function start(server: TestServer, number: number, upstream: TestServer | null): Promise<void> {
  await configure(server, number, upstream);
  await server.ask({ kind: "start", epoch: epoch(number) });
}

/**
 * Promotes the server after a crash, because a clean stop would end the segment.
 * @returns the name of the new timeline's first segment.
 */
async function promote(server: TestServer, number: number): Promise<string> {
  await stop(server, "immediate");
  await start(server, number - 1, null);
  await server.probed("standby");
  await server.ask({ kind: "pledge", epoch: epoch(number - 1) });
  // No WAL is known to be archived, so the promotion removes every `.done` file that it may remove.
  await server.ask({ kind: "note-archive", archive: { lastWal: null, fromWal: null } });
  await server.ask({ kind: "promote", epoch: epoch(number), timelines: [], needsLease: false });
  const { timeline } = await server.probed("primary");
  server.sql(`INSERT INTO ledger VALUES (${number})`);
  return segmentName(
    timeline,
    defined((await server.look()).ancestors.at(-1), "a fork").endLsn,
    SEGMENT_BYTES,
  );
}

async function restartSupervisor(server: TestServer): Promise<void> {
  await server.endSupervisor("SIGKILL");
  await server.supervise();
}

/** The supervisor looks for missing files when it reports. */
async function untilCopied(server: TestServer, names: readonly string[]): Promise<void> {
  await until(`${server.name} has ${names.join(" and ")}`, async () => {
    const { isCopyingWal } = await server.look();
    return isCopyingWal !== true && names.every((name) => existsSync(walPathOf(server, name))) ? true : null;
  });
}

const untilRows = (server: TestServer, rows: string) =>
  untilTrue(
    `${server.name} has the rows ${rows}`,
    () => server.sql("SELECT string_agg(n::text, ' ' ORDER BY n) FROM ledger") === rows,
  );

/** Writes segments until checkpoints have recycled the files, and the archiver has nothing left to do. */
async function recycle(server: TestServer, number: number, names: readonly string[]): Promise<void> {
  await configure(server, number, null, { wal_keep_size: "0" });
  await server.ask({ kind: "reload" });
  await untilTrue(`${server.name} has recycled ${names.join(" and ")}`, () => {
    server.sql("SELECT pg_logical_emit_message(true, 'test', ''), pg_switch_wal()");
    server.sql("CHECKPOINT");
    return !names.some((name) => existsSync(walPathOf(server, name)));
  });
  await untilTrue("the archiver is idle", () =>
    readdirSync(walPathOf(server, "archive_status")).every((name) => !name.endsWith(".ready")),
  );
}

for (const installation of postgresMajors()) {
  test(`PostgreSQL ${installation.major}: a standby follows through three promotions in one segment, and no host archives the copies`, async () => {
    const farm = await PostgresFarm.create(installation);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => farm.remove());
    const m1 = await farm.addPrimary("m1");
    await m1.probe.provision(WAIT_MS_MAX);
    const [m2, m3] = [await farm.addStandby("m2", m1), await farm.addStandby("m3", m1)];
    await stop(m3);
    // A clone ends the segment, and the timelines are to begin inside one.
    m1.sql("CREATE TABLE ledger AS SELECT 1 AS n");
    await untilRows(m2, "1");
    await stop(m2);
    m1.sql("INSERT INTO ledger VALUES (-1)");
    await stop(m1);

    const brief = [await promote(m2, 2), await promote(m2, 3)];
    const last = await promote(m2, 4);
    expect(new Set([...brief, last].map((name) => name.slice(8))).size).toBe(1);
    await untilCopied(m2, brief);

    // A checkpoint removes a file before its status, so the same supervisor does not make the file again.
    for (const name of brief) rmSync(walPathOf(m2, name));
    expect((await m2.look()).isCopyingWal).toBeUndefined();

    // Without the copies PostgreSQL refuses m3. A directory in the place of the incomplete file keeps them away.
    const obstacle = walPathOf(m2, "xlogtemp.0");
    mkdirSync(obstacle);
    await restartSupervisor(m2);
    await start(m3, 4, m2);
    const problem = await until("m3 is refused", async () => {
      const { receiverProblem } = await m3.answer({ kind: "try-upstream", source: m2.upstream });
      return receiverProblem?.isRefusedWal === true ? receiverProblem : null;
    });
    expect(problem.error).toContain(`${brief[0]} has already been removed`);
    // Standbys must not wait for a copy that fails.
    await until("m2 reports no copy", async () => ((await m2.look()).isCopyingWal === true ? null : true));

    rmSync(obstacle, { recursive: true });
    await untilCopied(m2, brief);
    await untilRows(m3, "1 2 3 4");
    const { ancestors } = await m2.look();
    for (const [index, name] of brief.entries()) {
      const copy = readFileSync(walPathOf(m2, name));
      const length = defined(ancestors.at(index - 2), "a brief timeline").endLsn % SEGMENT_BYTES;
      const expected = Buffer.alloc(SEGMENT_BYTES);
      readFileSync(walPathOf(m2, `${name}.partial`)).copy(expected, 0, 0, length);
      expect(copy.equals(expected)).toBe(true);
      expect(statSync(walPathOf(m2, name)).nlink).toBe(1);
    }

    // A standby that has skipped the timelines gets their files too, for the standbys that stream from it.
    for (const name of brief) rmSync(walPathOf(m3, name));
    await restartSupervisor(m3);
    await until("m3 reports its copy", async () => (await m3.look()).isCopyingWal ?? null);
    await untilCopied(m3, brief);
    await stop(m3);

    // A rewind carries the copies to m1. One comes without its status, as after a checkpoint on the source.
    const status = walPathOf(m2, "archive_status", `${brief[0]}.done`);
    const fork = defined(ancestors.at(-3), "m2 has left the timeline of m1");
    const place = { source: m2.upstream, forkTimeline: fork.timeline, forkLsn: fork.endLsn };
    m2.sql("CHECKPOINT");
    rmSync(status);
    await m1.ask({ kind: "rewind", epoch: epoch(4), timelines: [], ...place });
    m2.runAsOwner(["touch", status]);
    await start(m1, 4, m2);
    await untilRows(m1, "1 2 3 4");
    await stop(m1);

    // Each of the two is promoted again, and recycles the copies.
    for (const server of [m1, m2]) {
      await promote(server, 5);
      expect(brief.filter((name) => existsSync(walPathOf(server, name)))).toEqual(brief);
      await recycle(server, 5, brief);
      expect(readdirSync(archiveOf(server)).filter((name) => brief.includes(name))).toEqual([]);
      await stop(server, "immediate");
      await start(server, 5, null);
      await untilRows(server, "1 2 3 4 5");
    }
    expect(readdirSync(archiveOf(m2))).toContain(`${brief[0]}.partial`);
  });

  test(`PostgreSQL ${installation.major}: a rewind to a history in which the brief timeline went on does not bring the copy back`, async () => {
    const farm = await PostgresFarm.create(installation);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => farm.remove());
    const m1 = await farm.addPrimary("m1");
    await m1.probe.provision(WAIT_MS_MAX);
    const m2 = await farm.addStandby("m2", m1);
    m1.sql("CREATE TABLE ledger AS SELECT 1 AS n");
    const brief = await promote(m1, 2);
    await m2.follow(m1, epoch(2));
    // The new settings have taken away the key with which the old ones would reconnect.
    await m2.ask({ kind: "reload" });
    m1.sql("CHECKPOINT");
    m1.sql("INSERT INTO ledger VALUES (3)");
    await untilRows(m2, "1 2 3");
    await stop(m2);
    rmSync(walPathOf(m2, "archive_status", `${brief}.done`), { force: true });
    await promote(m2, 3);
    await untilCopied(m2, [brief]);
    await stop(m2);

    // The member names the position at which its source has left the timeline, or has got to.
    await recycle(m1, 2, [brief]);
    const { timeline, writtenLsn } = await m1.probed("primary");
    const place = { source: m1.upstream, forkTimeline: timeline, forkLsn: writtenLsn };
    await m2.ask({ kind: "rewind", epoch: epoch(4), timelines: [], ...place });
    expect(readdirSync(walPathOf(m2))).not.toContain(brief);
  });
}
