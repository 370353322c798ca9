/** A new primary's `pg_wal`, the supervisor's list of it, and the first decisions about that list. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { ArchiverReport } from "../../../src/cluster/backup/archive.ts";
import { recordedAncestors } from "../../../src/cluster/backup/histories.ts";
import type { Ancestor } from "../../../src/cluster/safety/timelines.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { decideInheritedWalSteps } from "../../../src/decision/backup/decide-archive.ts";
import { setArchiveStatusFile, type WalArchiveStatus } from "../../../src/postgres/backup/archive-status.ts";
import { InheritedWal } from "../../../src/supervisor/backup/inherited-wal.ts";
import type { LocalData } from "../../../src/supervisor/local-data.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { stderrLog } from "../../support/postgres/postgres-clock.ts";

const SEGMENT = 2 ** 20;
const name = (timeline: number, segment: number) =>
  [timeline, 0, segment].map((part) => part.toString(16).toUpperCase().padStart(8, "0")).join("");

const root = mkdtempSync(join(tmpdir(), "guacamole-inherited-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Timeline 6 goes on from timeline 4. Timeline 5 was given up. */
const data = {
  readControl: async () => ({ timeline: 6, walSegmentBytes: SEGMENT }),
  history: () => ({
    ancestorsOf: 6,
    ancestors: [
      { timeline: 3, endLsn: 2.5 * SEGMENT },
      { timeline: 4, endLsn: 6.5 * SEGMENT },
    ],
  }),
} as unknown as LocalData;

function serverWith(marks: Record<string, WalArchiveStatus>) {
  const paths = statePaths(join(mkdtempSync(join(root, "member-")), "data"));
  const walDirectory = join(paths.dataDirectory, "pg_wal");
  mkdirSync(join(walDirectory, "archive_status"), { recursive: true });
  mkdirSync(`${paths.dataDirectory}.guacamole`);
  for (const [wal, mark] of Object.entries(marks)) {
    writeFileSync(join(walDirectory, wal), "");
    setArchiveStatusFile(walDirectory, wal, mark);
  }
  return { paths, data, log: stderrLog };
}

describe.each([
  ["with a restore_command", true, "ask"],
  ["without one", false, "offer"],
])("%s", (_what, canAsk, tried) => {
  async function steps(
    lastWal: string,
    marks: Record<string, WalArchiveStatus>,
    failedWal: string | null = null,
  ) {
    const inherited = new InheritedWal(serverWith(marks));
    inherited.recordArchive({ lastWal, fromWal: null });
    const archiver = { failedWal, failedCount: 1, takenCount: 0 } as ArchiverReport;
    const view = { files: await inherited.list(), archiver, trials: new Map(), lastWal, canAsk, nowMs: 0 };
    return decideInheritedWalSteps(view).map(({ what, wal }) => `${what} ${wal}`);
  }

  const unarchived = { [name(4, 3)]: "done", [name(4, 4)]: "ready", [name(4, 5)]: null } as const;

  test("a file of a timeline that was given up does not vouch for the primary's own WAL", async () => {
    expect(await steps(name(5, 4), unarchived)).toEqual([`${tried} ${name(4, 5)}`]);
  });

  test("such WAL does not stop the archiver if the archive refuses it", async () => {
    expect(await steps(name(5, 4), { [name(4, 4)]: "ready" }, name(4, 4))).toEqual([
      `${canAsk ? "ask" : "put-aside"} ${name(4, 4)}`,
    ]);
  });

  test("a file of the primary's own history vouches for all before it", async () => {
    expect(await steps(name(4, 9), unarchived)).toEqual([`count-as-archived ${name(4, 4)}`]);
  });

  test("after a restore, neither WAL from the archive, nor histories, nor what was left behind are tried", async () => {
    const restored = {
      "00000003.history": null,
      "00000004.history": null,
      [name(4, 5)]: "done",
      [name(4, 6)]: null,
      [name(4, 7)]: "ready",
    } as const;
    expect(await steps(name(5, 9), restored)).toEqual([`count-as-archived ${name(4, 7)}`]);
  });
});

describe("a standby that knows only a file of a timeline that was given up", () => {
  const parents = (end: number) =>
    [
      { timeline: 3, endLsn: 2.5 * SEGMENT },
      { timeline: 4, endLsn: end * SEGMENT },
    ] as Ancestor[];
  const noted = { lastWal: name(5, 9), fromWal: null };
  const received = (...files: readonly string[]) =>
    serverWith(Object.fromEntries(files.map((wal) => [wal, "done"])));
  const ALL = ["00000004.history", name(4, 2), name(4, 3), name(4, 4), name(4, 5)];

  async function tried(inherited: InheritedWal, isRecovered = false) {
    await inherited.clearDoneStatuses(isRecovered);
    return (await inherited.list()).map(({ wal, isDoubted }) => (isDoubted ? wal : `${wal} by its name`));
  }

  test("tries what it received since the histories parted, and no more", async () => {
    const inherited = new InheritedWal(received(...ALL));
    inherited.recordArchive({ ...noted, lastAncestors: parents(4.5) });
    expect(await tried(inherited)).toEqual([name(4, 4), name(4, 5)]);
    expect(inherited.fromWal).toBeNull();
  });

  test("tries the history of a timeline that began since", async () => {
    const inherited = new InheritedWal(received(...ALL));
    inherited.recordArchive({ ...noted, lastAncestors: parents(4.5).slice(0, 1) });
    expect(await tried(inherited)).toEqual(ALL);
  });

  test("sees a gap if it has removed some of that", async () => {
    const inherited = new InheritedWal(received(name(4, 5)));
    inherited.recordArchive({ ...noted, lastAncestors: parents(4.5) });
    await inherited.clearDoneStatuses(false);
    expect(inherited.fromWal).toBe(name(4, 5));
  });

  test("tries all segments if nobody says where they parted", async () => {
    const inherited = new InheritedWal(received(...ALL));
    inherited.recordArchive(noted);
    expect(await tried(inherited)).toEqual(ALL.slice(1));
  });

  test("remembers where they parted, through a restart, and for that timeline only", async () => {
    const server = received(...ALL);
    new InheritedWal(server).recordArchive({ ...noted, lastAncestors: parents(4.5) });
    const inherited = new InheritedWal(server);
    inherited.recordArchive({ ...noted, lastWal: name(5, 10) });
    expect(await tried(inherited)).toEqual([name(4, 4), name(4, 5)]);
    inherited.recordArchive({ ...noted, lastWal: name(7, 10) });
    expect(await tried(inherited)).toEqual(ALL.slice(1));
  });

  test.each([{}, { lastAncestors: parents(3) }])(
    "tries nothing, and sees no gap, as a recovered backup: %j",
    async (told) => {
      const inherited = new InheritedWal(received(name(4, 4), name(4, 5)));
      inherited.recordArchive({ ...noted, ...told });
      expect(await tried(inherited, true)).toEqual([]);
      expect(inherited.fromWal).toBeNull();
    },
  );

  test("is told that timeline's parents from the cluster state", () => {
    const state = {
      reign: { lineage: { timeline: 6, ancestors: parents(6.5) } },
      replacedHistories: [
        { timeline: 5, ancestors: parents(4.5) },
        { timeline: 7, ancestors: [] },
      ],
    } as unknown as ClusterState;
    const found = [4, 5, 6, 7, 8].map((timeline) => recordedAncestors(state, timeline as TimelineId));
    expect(found).toEqual([parents(6.5).slice(0, 1), parents(4.5), parents(6.5), null, null]);
  });
});
