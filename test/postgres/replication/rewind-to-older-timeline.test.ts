/** A server that is rewound to a timeline with a lower number than its own keeps no trace of the abandoned one. */
import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { timelineOfWal, WAL_FILE } from "../../../src/cluster/backup/archive.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

for (const installation of postgresMajors())
  test(`PostgreSQL ${installation.major}: a rewound standby reports its source's timeline after the source has stopped`, async () => {
    const farm = await PostgresFarm.create(installation);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => farm.remove());
    const m1 = await farm.addPrimary("m1");
    await m1.probe.provision(WAIT_MS_MAX);
    const { timeline } = await m1.probed("primary");
    const m2 = await farm.addStandby("m2", m1);
    await m2.ask({ kind: "pledge", epoch: epoch(1) });
    await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
    await m2.probed("primary", (status) => status.timeline > timeline);
    const fork = defined((await m2.look()).ancestors.at(-1), "m2 has left a timeline");
    await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    m1.sql("CREATE TABLE kept AS SELECT 1 AS one");

    const place = { source: m1.upstream, forkTimeline: fork.timeline, forkLsn: fork.endLsn };
    await m2.ask({ kind: "rewind", epoch: epoch(3), timelines: [], ...place });
    await m2.follow(m1, epoch(3));
    await m2.ask({ kind: "start", epoch: epoch(3) });
    await m2.isStreaming();
    expect(m2.sql("SELECT one FROM kept")).toBe("1");

    // Without a WAL receiver, a standby's timeline is read from its files.
    await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    const cutOff = await m2.probed("standby", ({ walReceiver }) => walReceiver === null);
    expect(cutOff.timeline).toBe(timeline);
    const segments = readdirSync(join(m2.paths.dataDirectory, "pg_wal")).filter((name) =>
      WAL_FILE.test(name),
    );
    expect(segments.filter((name) => timelineOfWal(name) > timeline)).toEqual([]);
  });
