/** Raises this server's `wal_keep_size`, and gives the room back, as `decideKeep` says. It needs no leader, nothing waits for it, and at rest it takes no turn. */

import type { Lsn } from "../../base/lsn.ts";
import { isOpen } from "../../cluster/observation.ts";
import { type KeepSettings, type KeptWal, keepsWalForMembers } from "../../cluster/replication/kept-wal.ts";
import type { LowDisk } from "../../cluster/status/disk-room.ts";
import {
  decideKeep,
  type KeepDecision,
  LEVEL_BYTES,
  lastRoomOf,
  neededBytes,
} from "../../decision/replication/decide-keep.ts";
import {
  type Distance,
  distancesOf,
  knowsAll,
  seeNeeds,
  type WalNeeds,
} from "../../decision/replication/wal-needs.ts";
import { type Askable, ask } from "../../supervisor/socket/ask.ts";
import { RequestRefused } from "../../supervisor/socket/refused.ts";
import type { OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { FOR_EVER, type Pause } from "../wakeable-loop.ts";

export interface KeepLoopOptions extends OwnMember {
  readonly supervisor: Askable;
  /** Each rejects if the server does not answer. */
  readonly server: {
    keepSettings(deadlineMs: number): Promise<KeepSettings>;
    checkpoint(deadlineMs: number): Promise<void>;
  };
}

type Adjusted = Pick<KeptWal, "limitBytes" | "limitedBy"> & Pick<KeepDecision, "raisedBytes">;

const MB = 2 ** 20;
const TURN_MS = 5_000;
/** While it is raised the disk is watched. */
const RAISED_MS = 1_000;
const DEADLINE_MS = 2_000;
/** A value that an earlier process has raised stays this long for a member that was not heard yet. */
const INHERITED_MS = 120_000;
/** While the server may hold too much WAL, a turn starts whenever this much more was written. */
const STEP_BYTES = 16 * MB;
/** The postmaster passes a reload on to the checkpointer within this time. */
const RELOAD_MS = 200;
const CHECKPOINT_MS = 3_600_000;

export class KeepLoop extends LoopBase<KeepLoopOptions> implements SideLoop {
  readonly name = "kept-wal";
  readonly needsPostgres = true;
  readonly retryMs = RAISED_MS;
  readonly reports = () => ({ keptWal: this.#status });
  #status: KeptWal | null = null;
  #needs: WalNeeds | null = null;
  #distances: readonly Distance[] = [];
  /** The value that was asked for, and is not in force yet. */
  #asked: { readonly raisedBytes: number | null; readonly sinceMs: number } | null = null;
  /** `wal_keep_size` after the last turn, and the most WAL that timely checkpoints leave with it. */
  #keptBytes = 0;
  #usualBytes = Infinity;
  #keepUntilMs = -Infinity;
  readonly #inheritedUntilMs = this.options.clock.nowMs() + INHERITED_MS;
  #wasRaised = false;
  /** The value was taken out of the files of a server that does not answer. */
  #isReset = false;
  /** The value was lowered since the last checkpoint that this loop asked for. */
  #isLowered = false;
  #isCheckpointing = false;

  onChange(): void {
    const { selfId, consensus, status, clock } = this.options;
    const { state, observations } = consensus;
    this.#needs = seeNeeds(this.#needs, { state, selfId, own: status(), observations }, clock.nowMs());
    if (this.#needs !== null) this.#distances = distancesOf(state, selfId, this.#needs);
  }

  /** A member that falls behind starts a turn with the look that shows it. */
  wakesOn(): string {
    const { instance, spec } = this.options.status() ?? {};
    const needed = neededBytes(this.#distances);
    const need = [needed > 0, needed > this.#keptBytes, this.#distances.some(({ isGone }) => isGone)];
    const step = this.#mayHoldTooMuch() ? Math.floor((this.#needs?.endLsn ?? 0) / STEP_BYTES) : null;
    const disk = [this.#lowDisk() !== undefined, this.#lackingBytes() > 0, step];
    return [this.#mayAdjust(), instance, spec?.generation, ...need, ...disk].join();
  }

  /** From a fence until the next primary has its timeline the promotion has the server to itself, unless it may need room on the disk. */
  #mayAdjust(): boolean {
    const { reign, following } = this.options.consensus.state;
    const isSettled = following != null || (reign?.fence === null && reign.lineage !== null);
    const isDue = isSettled || this.#lowDisk() !== undefined;
    return isDue && this.#needs !== null && isOpen(this.options.status()?.postgres);
  }

  #lowDisk(): LowDisk | undefined {
    return this.options.status()?.lowDisks?.find(({ places }) => places.includes("wal"));
  }

  /** How much to remove from a WAL disk that is about to fill. 0: it is not. */
  #lackingBytes(): number {
    const disk = this.#lowDisk();
    if (disk === undefined || disk.freeBytes >= lastRoomOf(disk)) return 0;
    return Math.ceil(lastRoomOf(disk) - disk.freeBytes);
  }

  get #heldBytes(): number {
    return this.#needs === null ? 0 : this.#needs.endLsn - this.#needs.fromLsn;
  }

  /** With `--member-slots no`, only PostgreSQL removes WAL, unless a raised value has kept some. */
  #mayTrim(): boolean {
    return this.#wasRaised || keepsWalForMembers(this.options.consensus.state);
  }

  /** The WAL that a raised value has kept outlasts that value, and this process, until a checkpoint ends. */
  #mayHoldTooMuch(): boolean {
    const mostBytes = this.#lowDisk() === undefined ? this.#usualBytes : this.#keptBytes;
    return this.#mayTrim() && this.#heldBytes > mostBytes;
  }

  async turn(): Promise<Pause> {
    const settings = await this.#askSettings();
    if (settings === null) {
      this.#status = null;
      return this.#freeRoom();
    }
    this.#isReset = false;
    this.#wasRaised ||= settings.isRaisedInFiles;
    this.#noteKept(settings.raisedBytes, settings);
    const needed = neededBytes(this.#distances);
    const isNeeded = settings.isRaisedInFiles || needed > settings.ownBytes;
    const kept = isNeeded || this.#mayHoldTooMuch() ? await this.#adjust(settings) : null;
    if (kept === null) this.#asked = null;
    const { raisedBytes = null, limitBytes = settings.ownBytes, limitedBy = "disk" } = kept ?? {};
    this.#noteKept(raisedBytes, settings);
    const members = this.#distances
      .filter(({ bytes, isGone }) => isGone || (isNeeded && bytes > LEVEL_BYTES))
      .map(({ id, bytes, isGone }) => ({ id, behindBytes: bytes, ...(isGone ? { isGone } : {}) }));
    const raised = raisedBytes === null ? {} : { raisedBytes };
    const isTold = members.length > 0 || raisedBytes !== null;
    this.#status = isTold ? { limitBytes, limitedBy, members, ...raised } : null;
    if (this.#asked !== null) return limitedBy === "configuration" ? TURN_MS : RAISED_MS;
    if (raisedBytes !== null) return RAISED_MS;
    // Somebody may lower the value in a file meanwhile, or fill the disk.
    const isWatched = needed > 0 || (this.#lowDisk() !== undefined && this.#mayHoldTooMuch());
    return isTold || isWatched ? TURN_MS : FOR_EVER;
  }

  #noteKept(raisedBytes: number | null, { ownBytes, maxWalBytes }: KeepSettings): void {
    this.#keptBytes = raisedBytes ?? ownBytes;
    this.#usualBytes = this.#keptBytes + maxWalBytes;
  }

  /** Null: the server is not to be asked, or a full disk may be why it does not answer. */
  async #askSettings(): Promise<KeepSettings | null> {
    if (!this.#mayAdjust()) return null;
    try {
      return await this.options.server.keepSettings(DEADLINE_MS);
    } catch (error) {
      if ((this.#lowDisk()?.freeBytes ?? Infinity) >= MB) throw error;
      return null;
    }
  }

  /** A server that is down may need room to start. What the others lack is not known then, so only as much goes as the disk needs. */
  async #freeRoom(): Promise<Pause> {
    const { supervisor, status, log } = this.options;
    const mostBytes = this.#lackingBytes();
    if (mostBytes === 0 || !this.#mayTrim()) return FOR_EVER;
    const { postgres, work, awaitsClone } = status() ?? {};
    const hasData = postgres !== undefined && !["absent", "foreign", "unknown"].includes(postgres.kind);
    if (!hasData || awaitsClone === true || (work != null && work.kind !== "start")) return TURN_MS;
    if (!this.#isReset) {
      this.#isReset = (await supervisor.request({ kind: "keep-wal", megabytes: null })).ok;
      if (this.#isReset) log.info("wal-keep.changed", { megabytes: null, why: "limited-by-disk" });
    }
    const answer = await supervisor.request({ kind: "trim-wal", beforeLsn: null, mostBytes });
    if (!answer.ok && answer.code !== "unsupported") throw new RequestRefused(answer.code, answer.message);
    return TURN_MS;
  }

  async #adjust(settings: KeepSettings): Promise<Adjusted> {
    const { supervisor, consensus, selfId, clock, log } = this.options;
    const inForce = { raisedBytes: settings.raisedBytes, limitBytes: this.#keptBytes };
    const answer = await supervisor.request({ kind: "describe-wal-room" });
    if (!answer.ok && answer.code === "unsupported") return { ...inForce, limitedBy: "supervisor" };
    if (!answer.ok) throw new RequestRefused(answer.code, answer.message);
    const room = answer.walRoom;
    const unheardMs = knowsAll(consensus.state, selfId, this.#needs) ? -Infinity : this.#inheritedUntilMs;
    const keepUntilMs = Math.max(this.#keepUntilMs, unheardMs);
    const view = { settings, room, distances: this.#distances, heldBytes: this.#heldBytes, keepUntilMs };
    const decision = decideKeep(view, clock.nowMs());
    if (decision.keepUntilMs !== keepUntilMs) this.#keepUntilMs = decision.keepUntilMs;
    const { raisedBytes, limitBytes, trimToBytes } = decision;
    // This comes first, because a full disk has no room for the file with the new value.
    if (trimToBytes !== null && room.canTrim === true) {
      const beforeLsn = Math.floor((this.#needs?.endLsn ?? 0) - trimToBytes) as Lsn;
      const trimmed = await supervisor.request({ kind: "trim-wal", beforeLsn, mostBytes: room.walBytes });
      // A lower value still lets the next checkpoint free the room.
      if (!trimmed.ok) log.warn("wal-keep.not-trimmed", { why: trimmed.message });
    }
    const isDone =
      raisedBytes === settings.raisedBytes && settings.isRaisedInFiles === (raisedBytes !== null);
    if (isDone) this.#asked = null;
    else if (!(await this.#change(decision))) return { ...inForce, limitedBy: "configuration" };
    this.#isLowered ||= (raisedBytes ?? 0) < (settings.raisedBytes ?? 0);
    if (trimToBytes !== null && room.canTrim !== true && this.#isLowered && !this.#isCheckpointing)
      void this.driver.guard(this.#checkpoint());
    return { raisedBytes, limitBytes, limitedBy: "disk" };
  }

  /** The value in force tells whether it is done, so it is sent until then. False: PostgreSQL has had its time, and does not take it. */
  async #change({ raisedBytes, reason }: KeepDecision): Promise<boolean> {
    const { supervisor, clock, log } = this.options;
    const megabytes = raisedBytes === null ? null : raisedBytes / MB;
    await ask(supervisor, { kind: "keep-wal", megabytes });
    if (this.#asked?.raisedBytes === raisedBytes) return clock.nowMs() - this.#asked.sinceMs < TURN_MS;
    this.#asked = { raisedBytes, sinceMs: clock.nowMs() };
    log.info("wal-keep.changed", { megabytes, why: reason });
    return true;
  }

  /** A supervisor of release 0.5.0 removes no WAL, so a checkpoint has to. */
  async #checkpoint(): Promise<void> {
    const { server, clock } = this.options;
    [this.#isLowered, this.#isCheckpointing] = [false, true];
    try {
      await clock.sleep(RELOAD_MS);
      await server.checkpoint(CHECKPOINT_MS);
    } finally {
      this.#isCheckpointing = false;
    }
  }
}
