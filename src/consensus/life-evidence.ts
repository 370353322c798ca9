/**
 * What speaks against an unconfirmed recovery (`former-watch.ts`), in files beside the database. A member that had forgotten it in a
 * power cut would agree to stop a healthy cluster.
 */
import { readFileSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { type Notice, OBJECTIONS, type Objection } from "../cluster/members/former-clusters.ts";
import { writeDurably } from "../disk/durable-file.ts";

/** Names one recovery, also after the recovered cluster has been recovered in its turn. */
type Recovery = Pick<Notice, "clusterId" | "survivorId" | "recoveredAtMs">;

/** A drill each day for more than two years. The oldest are forgotten. */
const OBJECTIONS_MAX = 1000;
const LED_NOTE_MS = 10_000;

export class LifeEvidence {
  /** When an earlier process last had a leader. Null: never. */
  readonly ledBeforeMs: number | null;
  readonly #objectionsFile: string;
  readonly #ledFile: string;
  readonly #log: Log;
  /** Null: the file cannot be read, and may hold an objection to any recovery. */
  readonly #objections: Map<string, Objection> | null;
  readonly #failing = new Set<string>();
  #isUnwritten = false;
  #isNoting = false;
  #notedAtMs = Number.NEGATIVE_INFINITY;

  constructor(directory: string, log: Log) {
    this.#objectionsFile = join(directory, "objections.json");
    this.#ledFile = join(directory, "last-led");
    this.#log = log;
    this.#objections = this.#read();
    this.ledBeforeMs = statSync(this.#ledFile, { throwIfNoEntry: false })?.mtimeMs ?? null;
  }

  /** Null: nobody is known to have objected. */
  objectionTo(recovery: Recovery): Objection | null {
    return this.#objections === null ? "lived-on" : (this.#objections.get(keyOf(recovery)) ?? null);
  }

  /** The first objection to a recovery is final. If the disk refuses, it holds in this process until `flush` succeeds. */
  keep(recovery: Recovery, objection: Objection): void {
    if (this.#objections === null || this.objectionTo(recovery) !== null) return;
    this.#objections.set(keyOf(recovery), objection);
    for (const key of [...this.#objections.keys()].slice(0, -OBJECTIONS_MAX)) this.#objections.delete(key);
    this.#isUnwritten = true;
    this.flush();
  }

  /** Writes the objections that are not on disk yet. */
  flush(): void {
    if (!this.#isUnwritten || this.#objections === null) return;
    try {
      writeDurably(this.#objectionsFile, `${JSON.stringify(Object.fromEntries(this.#objections))}\n`);
      this.#isUnwritten = false;
      this.#failing.delete(this.#objectionsFile);
    } catch (error) {
      this.#complain(this.#objectionsFile, error);
    }
  }

  /**
   * This member has a leader. The log does not show that: commits in PostgreSQL write no entry. The time is that of an empty file, which
   * needs no space and no sync, and Raft does not wait for it. It never rejects.
   */
  async noteLed(wallMs: number): Promise<void> {
    if (this.#isNoting || Math.abs(wallMs - this.#notedAtMs) < LED_NOTE_MS) return;
    this.#isNoting = true;
    this.#notedAtMs = wallMs;
    try {
      await using file = await open(this.#ledFile, "a", 0o600);
      await file.utimes(new Date(wallMs), new Date(wallMs));
      this.#failing.delete(this.#ledFile);
    } catch (error) {
      this.#complain(this.#ledFile, error);
    } finally {
      this.#isNoting = false;
    }
  }

  #read(): Map<string, Objection> | null {
    const file = this.#objectionsFile;
    try {
      const kept = Object.entries(parseJson(readFileSync(file, "utf8")) as Record<string, unknown>);
      // A later release may know more reasons.
      return new Map(kept.map(([key, why]) => [key, OBJECTIONS.find((each) => each === why) ?? "lived-on"]));
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === "ENOENT") return new Map();
      this.#log.warn("member.objections-unreadable", { file, problem: messageOf(error) });
      return null;
    }
  }

  #complain(file: string, error: unknown): void {
    if (this.#failing.has(file)) return;
    this.#failing.add(file);
    this.#log.warn("member.evidence-not-kept", { file, problem: messageOf(error) });
  }
}

function keyOf({ clusterId, survivorId, recoveredAtMs }: Recovery): string {
  return `${clusterId} ${survivorId} ${recoveredAtMs}`;
}
