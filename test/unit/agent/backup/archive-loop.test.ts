/** What a standby tells its supervisor and the other members about the archive. */
import { expect, test } from "bun:test";
import { ArchiveLoop } from "../../../../src/agent/backup/archive-loop.ts";
import type { SupervisorPort } from "../../../../src/agent/ports.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { ArchiverReport, RecordedArchive } from "../../../../src/cluster/backup/archive.ts";
import type { StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import { answering } from "../../../support/answering.ts";
import { ownMember } from "../../../support/own-member.ts";
import {
  clusterState,
  id,
  observation,
  primary,
  SHORT_SPEC,
  standby,
  timeline,
} from "../../../support/situation.ts";

const OWN_WAL = "000000020000000000000007";
const ARCHIVER = { segmentBytes: 2 ** 24, tablespaceMark: "" } as ArchiverReport;

/**
 * One turn of a new member process for each of `archivers`.
 *
 * @param known the supervisor's word on the archive's last file.
 */
async function turns(known: { readonly lastWal?: string | null }, ...archivers: (ArchiverReport | null)[]) {
  const notes: (RecordedArchive | null)[] = [];
  let askCount = 0;
  const request = answering(async (asked) => {
    if (asked.kind === "note-archive") notes.push(asked.archive);
    else askCount += 1;
    return { ok: true, look: null as never, inheritedWal: { files: [], fromWal: null, ...known } };
  });
  const state = clusterState({ reign: null, following: {} as StandbyClusterState });
  const loop = new ArchiveLoop({
    ...ownMember({ state, observations: new Map() }),
    status: () => observation("m1", { postgres: standby() }).status,
    supervisor: { request } as SupervisorPort,
    archiver: async () => archivers.shift() ?? null,
    ask: async () => ({ ok: false, error: "nobody is asked" }),
    backupTool: null,
    checkedStore: { read: () => null, write: () => {} },
  });
  while (archivers.length > 0) await loop.iterate();
  return { notes, askCount };
}

test("a member that joins with archive_mode on has the source's WAL kept for the archive, and asks once", async () => {
  expect(await turns({ lastWal: null }, ARCHIVER, ARCHIVER)).toEqual({
    notes: [{ lastWal: null, fromWal: null }],
    askCount: 1,
  });
});

test("a member that starts again keeps what its supervisor knows from when the site wrote", async () => {
  expect((await turns({ lastWal: OWN_WAL }, ARCHIVER)).notes).toMatchObject([{ lastWal: OWN_WAL }]);
});

test("a supervisor that does not say what it knows is told only of an archive that is switched on", async () => {
  expect((await turns({}, ARCHIVER)).notes).toEqual([]);
  expect((await turns({}, null, ARCHIVER)).notes).toEqual([null, { lastWal: null, fromWal: null }]);
});

test("a file that differs in the archive keeps its own gap open, and no later one", async () => {
  const wal = (number: number) => `00000002${String(number).padStart(16, "0")}`;
  const spec = { ...SHORT_SPEC, postgres: { parameters: { cluster: { restore_command: "cp /a/%f %p" } } } };
  const state = clusterState({ spec });
  const observations = new Map();
  let unarchived: readonly string[] = [];
  let knownFrom = "";
  let postgres: ReturnType<typeof standby | typeof primary> = standby();
  const request = answering(async (asked) => {
    if (asked.kind === "forget-wal") unarchived = unarchived.filter((each) => each !== asked.wal);
    const files = unarchived.map((each) => ({ wal: each, timeline: timeline(2), endLsn: 1 as Lsn }));
    const archived = asked.kind === "archive-wal" && asked.wal === wal(2) ? "other" : "same";
    return { ok: true, look: null as never, archived, unarchivedWal: { files, fromWal: knownFrom } };
  });
  const loop = new ArchiveLoop({
    ...ownMember({ state, observations }),
    status: () => observation("m2", { postgres }).status,
    supervisor: { request } as SupervisorPort,
    archiver: async () => (postgres.kind === "primary" ? null : { ...ARCHIVER, command: "cp %p /a/%f" }),
    ask: async () => ({ ok: false, error: "nobody is asked" }),
    backupTool: null,
    checkedStore: { read: () => null, write: () => {} },
  });
  /** The member is the primary, and returns as a standby with the two files before `next`. */
  const returnsBefore = async (next: number) => {
    postgres = primary(1, []);
    await loop.iterate();
    [postgres, knownFrom, unarchived] = [standby(), wal(next - 3), [wal(next - 2), wal(next - 1)]];
    const archive = { lastWal: wal(next), fromWal: wal(next) };
    observations.set(id("m1"), observation("m1", { postgres: primary(1, []), more: { archive } }));
    await loop.iterate();
    expect(unarchived).toEqual([]);
    return loop.status;
  };
  expect(await returnsBefore(4)).toEqual({ lastWal: wal(4), fromWal: wal(4) });
  expect(await returnsBefore(7)).toEqual({ lastWal: wal(7), fromWal: wal(4), filledBefore: wal(7) });
});
