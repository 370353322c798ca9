/** A rewind damages no WAL through a hard link, and short segments reach neither replay nor the archive. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

const walFileOf = (server: TestServer, name: string) => join(server.paths.dataDirectory, "pg_wal", name);

function shortSegmentsOf(server: TestServer, segmentBytes: number): readonly string[] {
  return readdirSync(walFileOf(server, "")).filter(
    (name) => /^[0-9A-F]{24}$/.test(name) && statSync(walFileOf(server, name)).size < segmentBytes,
  );
}

/** Writes a row, and ends the segment. @returns the name of that segment. */
function finishSegment(primary: TestServer): string {
  primary.sql("INSERT INTO written VALUES (1)");
  return primary.sql("SELECT pg_walfile_name(pg_switch_wal())");
}

for (const installation of postgresMajors()) {
  async function createPair(cleanup: AsyncDisposableStack) {
    const farm = await PostgresFarm.create(installation);
    cleanup.defer(() => farm.remove());
    const m1 = await farm.addPrimary("m1");
    await m1.probe.provision(WAIT_MS_MAX);
    m1.sql("CREATE TABLE written (x int)");
    const segmentBytes = Number(m1.sql("SELECT pg_size_bytes(current_setting('wal_segment_size'))"));
    return { m1, m2: await farm.addStandby("m2", m1), segmentBytes };
  }

  test(`PostgreSQL ${installation.major}: a rewind from a source with damaged segments leaves none short, and only intact WAL is archived`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const { m1, m2, segmentBytes } = await createPair(cleanup);
    const [emptied, zeroed, lost] = [finishSegment(m1), finishSegment(m1), finishSegment(m1)];
    m1.sql("CHECKPOINT");
    finishSegment(m1);
    await untilTrue("m2 has all rows", async () => m2.sql("SELECT count(*) FROM written") === "4");
    await m2.ask({ kind: "pledge", epoch: epoch(1) });
    await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
    await m2.probed("primary");
    await m2.probe.checkpoint(WAIT_MS_MAX);
    m1.sql("CREATE TABLE diverged ()");
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });

    // The supervisor makes these links before it starts a former primary.
    const { unarchivedDirectory, stateDirectory } = m1.paths;
    const archive = join(stateDirectory, "test-archive");
    m1.runAsOwner(["mkdir", unarchivedDirectory, archive]);
    m1.runAsOwner(["ln", ...[emptied, zeroed, lost].map((name) => walFileOf(m1, name)), unarchivedDirectory]);
    const contents = new Map([emptied, zeroed].map((name) => [name, readFileSync(walFileOf(m1, name))]));
    m2.runAsOwner(["truncate", "--size=0", walFileOf(m2, emptied), walFileOf(m2, zeroed)]);
    m2.runAsOwner(["truncate", `--size=${segmentBytes}`, walFileOf(m2, zeroed)]);
    const fork = defined((await m2.look()).ancestors.at(-1), "m2 has left a timeline");
    const place = { source: m2.upstream, forkTimeline: fork.timeline, forkLsn: fork.endLsn };
    await m1.ask({ kind: "rewind", epoch: epoch(2), timelines: [], ...place });
    expect(shortSegmentsOf(m1, segmentBytes)).toEqual([]);

    const commands = { archiveCommand: `cp %p ${archive}/%f`, restoreCommand: `cp ${archive}/%f %p` };
    const offer = (wal: string) => ({ kind: "archive-wal", wal, ...commands }) as const;
    // The source's file is not archived in place of the retained one. PostgreSQL 19 does not copy it.
    if (installation.major < 19) expect(await m1.refusal(offer(zeroed))).toBe("unavailable");
    rmSync(walFileOf(m1, zeroed));
    for (const [name, content] of contents) {
      await m1.ask(offer(name));
      expect(readFileSync(join(archive, name)).equals(content)).toBe(true);
    }

    // An earlier release has let a rewind empty a retained file.
    rmSync(walFileOf(m1, lost));
    m1.runAsOwner(["truncate", "--size=0", join(unarchivedDirectory, lost)]);
    m1.runAsOwner(["sh", "-c", `echo '"${emptied}"' > ${join(unarchivedDirectory, "from.json")}`]);
    expect(await m1.refusal(offer(lost))).toBe("unavailable");
    expect([join(archive, lost), walFileOf(m1, lost)].filter(existsSync)).toEqual([]);
    expect((await m1.answer({ kind: "list-unarchived-wal" })).unarchivedWal).toMatchObject({
      files: [{ wal: emptied }, { wal: zeroed }],
      fromWal: null,
    });
  });

  test(`PostgreSQL ${installation.major}: a standby streams through empty segments that were recycled, after a start and under a new supervisor`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const { m1, m2, segmentBytes } = await createPair(cleanup);
    const restartServer = async () => {
      await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await m2.ask({ kind: "start", epoch: epoch(1) });
    };
    const restartSupervisor = async () => {
      await m2.endSupervisor("SIGKILL");
      await m2.supervise();
    };
    for (const restart of [restartServer, restartSupervisor]) {
      const future = m1.sql(`SELECT pg_walfile_name(pg_current_wal_lsn() + ${2 * segmentBytes})`);
      m2.runAsOwner(["truncate", "--size=0", walFileOf(m2, future)]);
      await restart();
      await untilTrue("no segment is short", async () => shortSegmentsOf(m2, segmentBytes).length === 0);
      await m2.isStreaming();
      while (m1.sql("SELECT pg_walfile_name(pg_current_wal_insert_lsn())") < future) finishSegment(m1);
      m1.sql("INSERT INTO written VALUES (1)");
      const count = "SELECT count(*) FROM written";
      await untilTrue("m2 has all rows", async () => m2.sql(count) === m1.sql(count));
    }
  });
}
