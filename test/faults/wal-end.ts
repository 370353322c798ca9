/** Where the WAL of a server that has ended truly ends: behind the last whole record that PostgreSQL's own `pg_waldump` reads. */

import { closeSync, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { formatLsn, type Lsn, type Position, parseLsn } from "../../src/base/lsn.ts";
import {
  hasPageAt,
  openIfExists,
  parseWalSegment,
  type WalSegment,
  type WalSizes,
} from "../../src/postgres/wal/wal-segments.ts";
import { runProgram } from "../../src/system/program.ts";

const PAGE_BYTES = 8_192;
const SEGMENT_NAME = /^[0-9A-F]{24}$/;
/** XLogPageHeaderData, and XLogLongPageHeaderData at the beginning of a segment. */
const HEADER_BYTES = { page: 24, segment: 40 };
/** Records begin at multiples of it. */
const ALIGNMENT = 8;

/** Null where this PostgreSQL came without `pg_waldump`. */
export async function readWalEnd(dataDirectory: string, binDirectory: string): Promise<Position | null> {
  const program = join(binDirectory, "pg_waldump");
  if (!existsSync(program)) return null;
  const walDirectory = join(dataDirectory, "pg_wal");
  const { segments, form } = newestSegments(walDirectory);
  // A record may fill the newest segment from its beginning, and have begun in the one before.
  for (const { timeline, startLsn } of segments.toReversed()) {
    let lastLine = "";
    // That WAL ends somewhere is an error to it.
    await runProgram({
      stillMs: 60_000,
      command: [
        program,
        `--path=${walDirectory}`,
        `--timeline=${timeline}`,
        `--start=${formatLsn(startLsn)}`,
      ],
      onOutputLine: (line) => {
        if (line.startsWith("rmgr:")) lastLine = line;
      },
    });
    const lsn = endOfRecord(lastLine, form);
    if (lsn !== null) return { timeline, lsn };
  }
  throw new Error(`pg_waldump reads no record in ${walDirectory}`);
}

/** Those of the newest timeline that have been written to, in order: files are named for WAL to come, and used again for it. */
function newestSegments(walDirectory: string): {
  readonly segments: readonly WalSegment[];
  readonly form: WalSizes;
} {
  const names = readdirSync(walDirectory).filter((name) => SEGMENT_NAME.test(name));
  const segmentBytes = Math.max(...names.map((name) => statSync(join(walDirectory, name)).size));
  const written = names
    .map((name) => parseWalSegment(name, segmentBytes))
    .filter((segment) => segment !== null)
    .filter(({ name, startLsn }) => isWritten(join(walDirectory, name), startLsn));
  const newest = Math.max(...written.map(({ timeline }) => timeline));
  return {
    segments: written
      .filter(({ timeline }) => timeline === newest)
      .toSorted((one, other) => one.startLsn - other.startLsn),
    form: { segmentBytes, pageBytes: PAGE_BYTES },
  };
}

function isWritten(path: string, startLsn: Lsn): boolean {
  const file = openIfExists(path);
  if (file === null) return false;
  try {
    return hasPageAt(file, 0, startLsn);
  } finally {
    closeSync(file);
  }
}

/**
 * Where the next record would begin, by a line of `pg_waldump`; null for any other line. The record's length leaves out the headers of
 * the pages that it runs across.
 */
export function endOfRecord(line: string, { segmentBytes, pageBytes }: WalSizes): Lsn | null {
  const found =
    /^rmgr: .* len \(rec\/tot\): +\d+\/ *(\d+), .* lsn: ([0-9A-F]+\/[0-9A-F]+), .* desc: (\w*)/.exec(line);
  const begin = parseLsn(found?.[2] ?? "");
  if (found === null || !begin.ok) return null;
  let end: number = begin.value;
  let left = Math.ceil(Number(found[1]) / ALIGNMENT) * ALIGNMENT;
  while (left > 0) {
    if (end % pageBytes === 0 && end > begin.value)
      end += end % segmentBytes === 0 ? HEADER_BYTES.segment : HEADER_BYTES.page;
    const onPage = Math.min(left, pageBytes - (end % pageBytes));
    end += onPage;
    left -= onPage;
  }
  // The rest of its segment is left empty.
  if (found[3] === "SWITCH") end = Math.ceil(end / segmentBytes) * segmentBytes;
  return end as Lsn;
}
