import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type RecordedLog, readRecordedLog } from "../../support/first-release/recorded-log.ts";
import { ROOT } from "../../support/source-tree.ts";

const FIXTURES = join(ROOT, "test/fixtures/release-0.2.0");

export function recorded(file: string): RecordedLog {
  return readRecordedLog(
    new TextDecoder().decode(Bun.zstdDecompressSync(readFileSync(join(FIXTURES, file)))),
  );
}

export const files = readdirSync(FIXTURES).sort();
