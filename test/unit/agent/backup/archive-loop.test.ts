/** A member in a cluster that follows tells its supervisor of the archive, although no primary speaks of one. */
import { expect, test } from "bun:test";
import { ArchiveLoop } from "../../../../src/agent/backup/archive-loop.ts";
import type { SupervisorPort } from "../../../../src/agent/ports.ts";
import type { ArchiverReport, RecordedArchive } from "../../../../src/cluster/backup/archive.ts";
import type { StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import { answering } from "../../../support/answering.ts";
import { ownMember } from "../../../support/own-member.ts";
import { clusterState, observation, standby } from "../../../support/situation.ts";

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
