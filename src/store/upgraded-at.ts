/**
 * Records since when a host has run only releases of the current feature level. The cluster raises its
 * feature level a day after the last host was upgraded.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../base/nesting.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import { writeDurably } from "../disk/durable-file.ts";
import type { Incarnation } from "./incarnation.ts";

const UPGRADE_FILE_NAME = "upgraded.json";

interface UpgradeRecord {
  readonly featureLevel: number;
  /**
   * When the host was upgraded, in milliseconds since 1970. 0 if this host has never run an older release.
   */
  readonly atMs: number;
  /**
   * The incarnation number (which rises with each start) of the member's latest process with this feature
   * level. If another process has started since, that process ran an older release.
   */
  readonly life: number;
}

/**
 * Updates the record of this host's upgrade. Must be called once at each start of the member's process.
 * @returns when the host was upgraded, in milliseconds since 1970, or 0 if the host has never run an older
 * release.
 */
export function recordUpgradeTime(
  dataDirectory: string,
  { number, former, isFirst }: Incarnation,
  wallMs: number,
): number {
  const path = join(dataDirectory, UPGRADE_FILE_NAME);
  const { featureLevel, life, atMs: recordedAtMs = wallMs } = readUpgradeRecord(path);
  const isSameLevelAsBefore = featureLevel === FEATURE_LEVEL && life === former;
  const atMs = isSameLevelAsBefore ? recordedAtMs : isFirst ? 0 : wallMs;
  const record: UpgradeRecord = { featureLevel: FEATURE_LEVEL, atMs, life: number };
  writeDurably(path, `${JSON.stringify(record)}\n`);
  return atMs;
}

/**
 * Reads `upgraded.json`. Returns an empty record if the file is missing or unreadable. The upgrade is then
 * dated to this start of the process, so a downgrade to the older release remains possible for longer.
 */
function readUpgradeRecord(path: string): Partial<UpgradeRecord> {
  if (!existsSync(path)) return {};
  try {
    return parseJson(readFileSync(path, "utf8")) as Partial<UpgradeRecord>;
  } catch {
    return {};
  }
}
