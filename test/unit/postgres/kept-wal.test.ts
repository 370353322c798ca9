/** Which WAL is compared with a source's, and which is kept and read as a fork. */
import { afterAll, expect, test } from "bun:test";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listDivergedWal, segmentRunsOf } from "../../../src/postgres/failover/diverged-wal.ts";
import { archiveDivergedWal } from "../../../src/postgres/replication/rewind.ts";
import { readLastWalSamples } from "../../../src/postgres/site/compare-with-source.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { history } from "../../support/site/site-situation.ts";
import { lsn, timeline } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";

const FORM = { segmentBytes: 1024, pageBytes: 256 };
const dataDirectory = mkdtempSync(join(tmpdir(), "guacamole-kept-wal-"));
const walDirectory = join(dataDirectory, "pg_wal");
mkdirSync(walDirectory);
afterAll(() => rmSync(dataDirectory, { recursive: true }));

const nameOf = (number: number, start: number) =>
  segmentName(timeline(number), lsn(start), FORM.segmentBytes);

function writePages(start: number, count: number): void {
  const bytes = Buffer.alloc(FORM.segmentBytes);
  for (let at = 0; at < count * FORM.pageBytes; at += FORM.pageBytes)
    bytes.writeBigUInt64LE(BigInt(start + at), at + 8);
  writeFileSync(join(walDirectory, nameOf(1, start)), bytes);
}

test("the samples end with what was written, and are named as the source's newest timeline has them", () => {
  writePages(1024, 2);
  writePages(2048, 1);
  const before = { name: nameOf(1, 1024), at: 0, length: 512 };
  expect(readLastWalSamples(walDirectory, history([]), lsn(2048), FORM)).toMatchObject([before]);
  expect(readLastWalSamples(walDirectory, history([2200]), lsn(2148), FORM)).toMatchObject([
    { name: nameOf(2, 2048), at: 0, length: 100 },
    before,
  ]);
});

test("a fork is read only where its files are", () => {
  const names = [nameOf(1, 1024), nameOf(1, 2048), nameOf(1, 4096), nameOf(2, 5120)];
  expect(
    segmentRunsOf(names, FORM.segmentBytes, lsn(1100)).map((run) =>
      [run.timeline, run.lsn, run.endLsn].join(),
    ),
  ).toEqual(["1,1100,3072", "1,4096,5120", "2,5120,6144"]);
});

test("later forks do not push a lasting one out, and one without its beginning says so", async () => {
  const forkedDirectory = join(dataDirectory, "forked");
  const place = { dataDirectory, forkedDirectory, timeline: timeline(9), ...FORM, keep: 1 };
  for (const at of [1, 2, 3, 4])
    await archiveDivergedWal({ ...place, forkLsn: lsn(at), isLasting: at === 1 });
  expect(readdirSync(forkedDirectory)).toHaveLength(2);
  expect(readdirSync(forkedDirectory)).toContain("9-0_1");
  expect((await listDivergedWal(forkedDirectory, ""))[0]?.problem).toContain(
    wording("removed-before-it-could"),
  );
});

test("a fork has the segments that were written, and no spare ones", async () => {
  writePages(1024, 4);
  writePages(2048, 1);
  writePages(3072, 0);
  copyFileSync(join(walDirectory, nameOf(1, 1024)), join(walDirectory, nameOf(1, 4096)));
  const place = { dataDirectory, forkedDirectory: join(dataDirectory, "small"), ...FORM, keep: 1 };
  const fork = await archiveDivergedWal({
    ...place,
    timeline: timeline(1),
    forkLsn: lsn(1100),
    isLasting: false,
  });
  expect(readdirSync(fork).sort()).toEqual([nameOf(1, 1024), nameOf(1, 2048)]);
});

test("other WAL from the same place does not replace a lasting fork", async () => {
  const forkedDirectory = join(dataDirectory, "twice");
  const fork = {
    dataDirectory,
    forkedDirectory,
    timeline: timeline(1),
    forkLsn: lsn(1024),
    ...FORM,
    keep: 1,
    isLasting: true,
  };
  for (const pages of [1, 1, 2]) {
    writePages(1024, pages);
    await archiveDivergedWal(fork);
  }
  expect(readdirSync(forkedDirectory).sort()).toEqual(["1-0_400", "1-0_400.2"]);
});
