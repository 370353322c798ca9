/**
 * Stores the evidence against an unconfirmed recovery (`former-cluster-watch.ts`) in files beside the
 * database: the objections to each recovery, and when this member last had a Raft leader. A member that lost
 * this evidence in a power failure would agree to stop a healthy cluster.
 */
import { readFileSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { OBJECTIONS, type Objection, type ReplacementNotice } from "../cluster/members/former-clusters.ts";
import { writeDurably } from "../disk/durable-file.ts";

/** Identifies one recovery, even after the recovered cluster has itself been recovered. */
type RecoveryId = Pick<ReplacementNotice, "clusterId" | "survivorId" | "recoveredAtMs">;

/**
 * The number of stored objections, which is enough for a daily drill over more than two years. The oldest
 * objections are dropped.
 */
const OBJECTIONS_MAX = 1000;
const LEADER_RECORD_INTERVAL_MS = 10_000;

export class RecoveryEvidence {
  /** When an earlier process of this member last had a Raft leader. Null if none ever had one. */
  readonly lastHadLeaderAtMs: number | null;
  readonly #objectionsFile: string;
  readonly #leaderTimeFile: string;
  readonly #log: Log;
  /**
   * The objection to each recovery. Null if the file cannot be read, in which case every recovery is treated
   * as objected to.
   */
  readonly #objections: Map<string, Objection> | null;
  readonly #failingFiles = new Set<string>();
  #hasUnwrittenObjections = false;
  #isWritingLeaderTime = false;
  #leaderRecordedAtMs = Number.NEGATIVE_INFINITY;

  constructor(directory: string, log: Log) {
    this.#objectionsFile = join(directory, "objections.json");
    this.#leaderTimeFile = join(directory, "last-led");
    this.#log = log;
    this.#objections = this.#readObjections();
    this.lastHadLeaderAtMs = statSync(this.#leaderTimeFile, { throwIfNoEntry: false })?.mtimeMs ?? null;
  }

  /** Returns the recorded objection to a recovery, or null if no member is known to have objected. */
  objectionTo(recovery: RecoveryId): Objection | null {
    return this.#objections === null ? "lived-on" : (this.#objections.get(keyOf(recovery)) ?? null);
  }

  /**
   * Records an objection. The first objection to a recovery is final. If the write fails, the objection
   * exists only in this process's memory until `flush` succeeds.
   */
  recordObjection(recovery: RecoveryId, objection: Objection): void {
    if (this.#objections === null || this.objectionTo(recovery) !== null) return;
    this.#objections.set(keyOf(recovery), objection);
    for (const key of [...this.#objections.keys()].slice(0, -OBJECTIONS_MAX)) this.#objections.delete(key);
    this.#hasUnwrittenObjections = true;
    this.flush();
  }

  /** Writes the objections that are not on disk yet. */
  flush(): void {
    if (!this.#hasUnwrittenObjections || this.#objections === null) return;
    try {
      writeDurably(this.#objectionsFile, `${JSON.stringify(Object.fromEntries(this.#objections))}\n`);
      this.#hasUnwrittenObjections = false;
      this.#failingFiles.delete(this.#objectionsFile);
    } catch (error) {
      this.#logWriteFailure(this.#objectionsFile, error);
    }
  }

  /**
   * Records that this member has a Raft leader. The Raft log does not show this, because commits in
   * PostgreSQL write no entry to it. The time is stored as the modification time of an empty file, which
   * needs no disk space and no sync, and Raft does not wait for it. Never rejects.
   */
  async recordHasLeader(wallMs: number): Promise<void> {
    if (this.#isWritingLeaderTime || Math.abs(wallMs - this.#leaderRecordedAtMs) < LEADER_RECORD_INTERVAL_MS)
      return;
    this.#isWritingLeaderTime = true;
    this.#leaderRecordedAtMs = wallMs;
    try {
      await using file = await open(this.#leaderTimeFile, "a", 0o600);
      await file.utimes(new Date(wallMs), new Date(wallMs));
      this.#failingFiles.delete(this.#leaderTimeFile);
    } catch (error) {
      this.#logWriteFailure(this.#leaderTimeFile, error);
    } finally {
      this.#isWritingLeaderTime = false;
    }
  }

  #readObjections(): Map<string, Objection> | null {
    const file = this.#objectionsFile;
    try {
      const storedEntries = Object.entries(parseJson(readFileSync(file, "utf8")) as Record<string, unknown>);
      // An unknown reason is still an objection, because a later release may have written it.
      return new Map(
        storedEntries.map(([key, why]) => [key, OBJECTIONS.find((each) => each === why) ?? "lived-on"]),
      );
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === "ENOENT") return new Map();
      this.#log.warn("member.objections-unreadable", { file, problem: messageOf(error) });
      return null;
    }
  }

  #logWriteFailure(file: string, error: unknown): void {
    if (this.#failingFiles.has(file)) return;
    this.#failingFiles.add(file);
    this.#log.warn("member.evidence-not-kept", { file, problem: messageOf(error) });
  }
}

function keyOf({ clusterId, survivorId, recoveredAtMs }: RecoveryId): string {
  return `${clusterId} ${survivorId} ${recoveredAtMs}`;
}
