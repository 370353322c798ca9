/** A new primary's `pg_wal`, the supervisor's list of it, and the first decisions about that list. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ArchiverReport } from "../../../src/cluster/backup/archive.ts";
import { decideArchive } from "../../../src/decision/backup/decide-archive.ts";
import { type ArchiveMark, setArchiveMark } from "../../../src/postgres/backup/archive-status.ts";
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

describe.each([
  ["with a restore_command", true, "ask"],
  ["without one", false, "offer"],
])("%s", (_what, canAsk, tried) => {
  async function steps(lastWal: string, marks: Record<string, ArchiveMark>, failedWal: string | null = null) {
    const paths = statePaths(join(mkdtempSync(join(root, "member-")), "data"));
    const walDirectory = join(paths.dataDirectory, "pg_wal");
    mkdirSync(join(walDirectory, "archive_status"), { recursive: true });
    mkdirSync(`${paths.dataDirectory}.guacamole`);
    for (const [wal, mark] of Object.entries(marks)) {
      writeFileSync(join(walDirectory, wal), "");
      setArchiveMark(walDirectory, wal, mark);
    }
    const inherited = new InheritedWal({ paths, data, log: stderrLog });
    inherited.note({ lastWal, fromWal: null });
    const archiver = { failedWal, failedCount: 1, takenCount: 0 } as ArchiverReport;
    const view = { files: await inherited.list(), archiver, trials: new Map(), lastWal, canAsk, nowMs: 0 };
    return decideArchive(view).map(({ what, wal }) => `${what} ${wal}`);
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
