/** A standby is promoted while the newest file that it knows to be archived is of a timeline that was given up. */
import { expect, test } from "bun:test";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { timelineOfWal } from "../../../src/cluster/backup/archive.ts";
import { readAncestors } from "../../../src/postgres/wal/timeline-history.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const parameters = { archive_mode: "on", archive_command: "false", wal_keep_size: "1GB" };

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: a new primary tries the WAL that it received since the two histories parted",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1", { parameters });
      await m1.probe.provision(WAIT_MS_MAX);
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      const [source, first] = [m1.upstream, { epoch: epoch(1), timelines: [] }];
      await m2.ask({ kind: "clone", clusterId: CLUSTER_ID, ...first, source, replace: null });
      await m2.ask({ kind: "configure", ...first, settings: m2.settings({ upstream: source, parameters }) });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();

      const write = () => Number(m1.sql("SELECT pg_logical_emit_message(true, 'test', '') - '0/0'")) as Lsn;
      const endSegment = () => m1.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
      write();
      const before = endSegment();
      const parted = write();
      const since = [endSegment()];
      write();
      since.push(endSegment());
      const end = write();
      await m2.probed("standby", ({ receivedLsn }) => receivedLsn >= end);

      const timeline = timelineOfWal(before);
      const lastAncestors = [
        ...readAncestors(m1.paths.dataDirectory, timeline),
        { timeline, endLsn: parted },
      ];
      const archive = { lastWal: "000000090000000000000040", fromWal: null, lastAncestors };
      await m2.ask({ kind: "note-archive", archive });
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      const second = { epoch: epoch(2), timelines: [] };
      await m2.ask({ kind: "configure", ...second, settings: m2.settings({ parameters }) });
      await m2.ask({ kind: "reload" });
      await m2.ask({ kind: "promote", ...second, needsLease: false, takenTimeline: 9 as TimelineId });
      await m2.probed("primary");

      const { inheritedWal } = await m2.answer({ kind: "list-inherited-wal" });
      const segments = inheritedWal?.files.filter(({ wal }) => /^[0-9A-F]{24}$/.test(wal));
      expect(segments).toEqual(since.map((wal) => ({ wal, isOffered: false, isDoubted: true })));
      expect(inheritedWal?.fromWal).toBeNull();
    } finally {
      await farm.remove();
    }
  },
);
