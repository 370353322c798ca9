/**
 * The marker file `member.json` lies beside the database, and records that this member once formed or joined
 * a cluster. If the database is gone but the marker file is not, the member has lost its Raft log and votes,
 * and must never form or join again with the same identity.
 */

import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type ClusterId, type MemberId, parseClusterId, parseMemberId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import { nullOnError } from "../base/on-error.ts";
import { writeDurably } from "../disk/durable-file.ts";
import { REJOIN_REMEDY, readIfPresent, StoreError } from "./store-error.ts";

export interface MemberMarker {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** How the member came into its cluster: by forming it, by joining it, or by a recovery. */
  readonly origin: "form" | "join" | "recover";
  /**
   * The new cluster id of a recovery that has started. The recovery is complete if the database has this id.
   */
  readonly recoveringTo?: ClusterId;
}

export interface StorePaths {
  readonly database: string;
  readonly marker: string;
}

/** Returns the paths of the database and the marker file in a data directory. */
export function storePaths(dataDirectory: string): StorePaths {
  return { database: join(dataDirectory, "guacamole.db"), marker: join(dataDirectory, "member.json") };
}

/** Returns the path of the marker file that belongs to a database. */
export function markerPathOf(databasePath: string): string {
  return join(dirname(databasePath), "member.json");
}

/**
 * Reads the marker file, or returns null if it does not exist.
 *
 * @throws {StoreError} if the file cannot be read or is damaged.
 */
export function readMarker(path: string): MemberMarker | null {
  const text = readIfPresent(path, () => readFileSync(path, "utf8"));
  if (text === null) return null;
  const marker = parseMarker(text);
  if (marker === null) {
    throw new StoreError(`${path} is damaged: restore it, or ${REJOIN_REMEDY}`);
  }
  return marker;
}

/** Writes the marker file so that it survives a crash. */
export function writeMarker(path: string, marker: MemberMarker): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeDurably(path, `${JSON.stringify(marker, null, 2)}\n`);
}

function parseMarker(text: string): MemberMarker | null {
  const value = nullOnError(() => parseJson(text));
  if (typeof value !== "object" || value === null) return null;
  const { clusterId, memberId, origin, recoveringTo } = value as Record<string, unknown>;
  if (typeof clusterId !== "string" || typeof memberId !== "string") return null;
  if (origin !== "form" && origin !== "join" && origin !== "recover") return null;
  const cluster = parseClusterId(clusterId);
  const member = parseMemberId(memberId);
  if (!cluster.ok || !member.ok) return null;
  const marker: MemberMarker = { clusterId: cluster.value, memberId: member.value, origin };
  if (recoveringTo === undefined) return marker;
  const newClusterId = typeof recoveringTo === "string" ? parseClusterId(recoveringTo) : null;
  return newClusterId?.ok ? { ...marker, recoveringTo: newClusterId.value } : null;
}
