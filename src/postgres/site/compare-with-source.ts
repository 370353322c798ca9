/**
 * Checks whether a source still has the same WAL as a standby. PostgreSQL only checks that the next record
 * points back to the position of the last one, and a source that was restored from an older copy can pass
 * that check.
 */
import { createHash } from "node:crypto";
import { readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import type { SourceHistory, WalComparisonResult } from "../../cluster/site/standby-cluster.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import { segmentName, type WalSizes, writtenPagesAmong } from "../wal/wal-segments.ts";
import { askInDatabase, isDeniedDatabase, type RemoteAccess } from "./remote-psql.ts";

/** The size of one sample. It covers many records, with their checksums and timestamps. */
const SAMPLE_BYTES = 32_768;

type History = Pick<SourceHistory, "timeline" | "ancestors">;

/**
 * The SHA-256 digest of some bytes of WAL, with the name of the source's segment file that should have them,
 * and their offset in that file.
 */
export interface WalSample {
  readonly name: string;
  readonly at: number;
  readonly length: number;
  readonly digest: string;
}

/**
 * Returns samples of the last WAL bytes before `lsn`, and of the last bytes of the previous segment, because
 * after a WAL switch the last segment may have only a single record. The newest sample comes first. A segment
 * that is missing from the directory is left out.
 */
export function readLastWalSamples(
  walDirectory: string,
  history: History,
  lsn: Lsn,
  form: WalSizes,
): readonly WalSample[] {
  const { segmentBytes } = form;
  const lastStart = Math.floor((lsn - 1) / segmentBytes) * segmentBytes;
  return [lastStart, lastStart - segmentBytes].flatMap((segmentStart) => {
    if (segmentStart < 0) return [];
    const segmentNameUpTo = (end: number) => {
      const { timeline } = history.ancestors.find(({ endLsn }) => endLsn >= end) ?? history;
      return segmentName(timeline, segmentStart as Lsn, segmentBytes);
    };
    const end = Math.min(lsn, segmentStart + segmentBytes);
    const samples = withFileIfExists(join(walDirectory, segmentNameUpTo(end)), (file) => {
      const writtenLength = writtenBytes(file, segmentStart, end - segmentStart, form);
      const at = Math.max(0, writtenLength - SAMPLE_BYTES);
      const bytes = Buffer.alloc(writtenLength - at);
      if (writtenLength === 0 || readSync(file, bytes, 0, bytes.length, at) !== bytes.length) return [];
      const digest = createHash("sha256").update(bytes).digest("hex");
      // The source is asked for the file of the newest timeline that has this segment. A timeline's first
      // file starts with its parent's records, and only that file is sure to be retained.
      return [{ name: segmentNameUpTo(segmentStart + segmentBytes), at, length: bytes.length, digest }];
    });
    return samples ?? [];
  });
}

/**
 * Returns how many bytes of the segment are written WAL pages, by binary search. The zeros after a WAL switch
 * are left out, because they are the same in every history.
 */
function writtenBytes(file: number, startLsn: number, bytesMax: number, { pageBytes }: WalSizes): number {
  const writtenPages = writtenPagesAmong(file, startLsn, Math.ceil(bytesMax / pageBytes), pageBytes);
  return Math.min(bytesMax, writtenPages * pageBytes);
}

/**
 * Compares the samples with the source's WAL files. The error says why the source did not answer this time.
 */
export async function compareWithSource(
  remote: RemoteAccess,
  samples: readonly WalSample[],
): Promise<Result<WalComparisonResult, string>> {
  const reads = samples.map(
    ({ name, at, length }) =>
      `SELECT coalesce(encode(sha256(pg_read_binary_file('pg_wal/${name}', ${at}, ${length}, true)), 'hex'), 'gone');`,
  );
  const script = `SELECT has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'execute') AS reads \\gset
    \\if :reads
      ${reads.join("\n")}
    \\endif`;
  let problem: string | null = null;
  for (const database of REWIND_DATABASES) {
    const answer = await askInDatabase(remote, database, script);
    if (!answer.ok && !(await isDeniedDatabase(remote, database))) problem ??= answer.error.why;
    if (!answer.ok || answer.value.lines.length === 0) continue;
    const digests = answer.value.lines;
    if (samples.some(({ digest }, at) => digests[at] !== digest && digests[at] !== "gone"))
      return ok("other");
    return ok(digests[0] === "gone" ? "unknown" : "same");
  }
  return problem === null ? ok("unknown") : err(problem);
}
