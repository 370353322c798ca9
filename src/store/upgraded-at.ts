/** Since when a host has run only releases of the present feature level. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../base/nesting.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import { writeDurably } from "../disk/durable-file.ts";
import type { Incarnation } from "./incarnation.ts";

const FILE = "upgraded.json";

interface Upgraded {
  readonly featureLevel: number;
  /** Milliseconds since 1970. 0: this host never ran an older release. */
  readonly atMs: number;
  /** The member's latest life under this feature level. If another life has started since, an older release ran it. */
  readonly life: number;
}

/** Must be called once in each life of the member. @returns milliseconds since 1970. 0: it never ran an older release. */
export function noteUpgrade(
  dataDirectory: string,
  { number, former, isFirst }: Incarnation,
  wallMs: number,
): number {
  const path = join(dataDirectory, FILE);
  const { featureLevel, life, atMs: notedAtMs = wallMs } = read(path);
  const goesOn = featureLevel === FEATURE_LEVEL && life === former;
  const atMs = goesOn ? notedAtMs : isFirst ? 0 : wallMs;
  const noted: Upgraded = { featureLevel: FEATURE_LEVEL, atMs, life: number };
  writeDurably(path, `${JSON.stringify(noted)}\n`);
  return atMs;
}

/** Empty if the file is missing or unreadable: the upgrade then counts from now, and the way back stays open longer. */
function read(path: string): Partial<Upgraded> {
  if (!existsSync(path)) return {};
  try {
    return parseJson(readFileSync(path, "utf8")) as Partial<Upgraded>;
  } catch {
    return {};
  }
}
