/**
 * Raises this server's `wal_keep_size` while other members need old WAL, and frees the disk space again, as
 * `decideKeep` decides. The loop needs no leader, and nothing waits for it. While there is nothing to retain
 * or free, it runs no iteration.
 */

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
  /** The queries to the local PostgreSQL. Each rejects if the server does not answer. */
  readonly server: {
    keepSettings(deadlineMs: number): Promise<KeepSettings>;
    checkpoint(deadlineMs: number): Promise<void>;
  };
}

type Adjusted = Pick<KeptWal, "limitBytes" | "limitedBy"> & Pick<KeepDecision, "raisedBytes">;

const MB = 2 ** 20;
const TURN_MS = 5_000;
/**
 * The interval between iterations while `wal_keep_size` is raised. It is short because the disk must be
 * watched.
 */
const RAISED_MS = 1_000;
const DEADLINE_MS = 2_000;
/**
 * How long after this process starts a value that an earlier process raised is retained, for members that
 * have not been in contact yet.
 */
const INHERITED_MS = 120_000;
/**
 * While the server may hold too much WAL, an iteration starts each time this amount of WAL has been written.
 */
const STEP_BYTES = 16 * MB;
/** The time within which the postmaster passes a reload on to the checkpointer. */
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
  /** The value that was requested from the supervisor, but is not in effect yet. */
  #asked: { readonly raisedBytes: number | null; readonly sinceMs: number } | null = null;
  /** The value of `wal_keep_size` after the last iteration. */
  #keptBytes = 0;
  /** The most WAL that the server holds with that `wal_keep_size`, if its checkpoints finish on time. */
  #usualBytes = Infinity;
  #keepUntilMs = -Infinity;
  readonly #inheritedUntilMs = this.options.clock.nowMs() + INHERITED_MS;
  #wasRaised = false;
  /** True if the raised value was removed from the configuration files of a server that does not answer. */
  #isReset = false;
  /** True if the value was lowered since the last checkpoint that this loop requested. */
  #isLowered = false;
  #isCheckpointing = false;

  onChange(): void {
    const { selfId, consensus, status, clock } = this.options;
    const { state, observations } = consensus;
    this.#needs = seeNeeds(this.#needs, { state, selfId, own: status(), observations }, clock.nowMs());
    if (this.#needs !== null) this.#distances = distancesOf(state, selfId, this.#needs);
  }

  /**
   * Returns a key whose change starts an iteration. So the loop reacts at the first observation that shows a
   * member falling behind.
   */
  wakesOn(): string {
    const { instance, spec } = this.options.status() ?? {};
    const needed = neededBytes(this.#distances);
    const need = [needed > 0, needed > this.#keptBytes, this.#distances.some(({ isGone }) => isGone)];
    const step = this.#mayHoldTooMuch() ? Math.floor((this.#needs?.endLsn ?? 0) / STEP_BYTES) : null;
    const disk = [this.#lowDisk() !== undefined, this.#lackingBytes() > 0, step];
    return [this.#mayAdjust(), instance, spec?.generation, ...need, ...disk].join();
  }

  /**
   * Checks whether the loop may query the server and change its setting. From a fence until the next primary
   * has its timeline, the loop does not disturb the promotion, unless the WAL disk is low on space.
   */
  #mayAdjust(): boolean {
    const { reign, following } = this.options.consensus.state;
    const isSettled = following != null || (reign?.fence === null && reign.lineage !== null);
    const isDue = isSettled || this.#lowDisk() !== undefined;
    return isDue && this.#needs !== null && isOpen(this.options.status()?.postgres);
  }

  #lowDisk(): LowDisk | undefined {
    return this.options.status()?.lowDisks?.find(({ places }) => places.includes("wal"));
  }

  /**
   * Returns how many bytes to remove from a WAL disk that is about to fill. Returns 0 if the disk is not
   * about to fill.
   */
  #lackingBytes(): number {
    const disk = this.#lowDisk();
    if (disk === undefined || disk.freeBytes >= lastRoomOf(disk)) return 0;
    return Math.ceil(lastRoomOf(disk) - disk.freeBytes);
  }

  get #heldBytes(): number {
    return this.#needs === null ? 0 : this.#needs.endLsn - this.#needs.fromLsn;
  }

  /**
   * Checks whether guacamole may remove WAL itself. With `--member-slots no`, only PostgreSQL removes WAL,
   * unless a raised value has retained some.
   */
  #mayTrim(): boolean {
    return this.#wasRaised || keepsWalForMembers(this.options.consensus.state);
  }

  /**
   * Checks whether the server holds more WAL than its settings call for. WAL that a raised value has retained
   * remains until a checkpoint ends, even after the value is lowered or this process is restarted.
   */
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
    // In these cases the loop keeps polling, because somebody may lower the value in a configuration file, or
    // fill the disk.
    const isWatched = needed > 0 || (this.#lowDisk() !== undefined && this.#mayHoldTooMuch());
    return isTold || isWatched ? TURN_MS : FOR_EVER;
  }

  #noteKept(raisedBytes: number | null, { ownBytes, maxWalBytes }: KeepSettings): void {
    this.#keptBytes = raisedBytes ?? ownBytes;
    this.#usualBytes = this.#keptBytes + maxWalBytes;
  }

  /**
   * Reads the server's settings. Returns null if the server must not be queried at present, or if a full disk
   * may be the reason why it does not answer.
   */
  async #askSettings(): Promise<KeepSettings | null> {
    if (!this.#mayAdjust()) return null;
    try {
      return await this.options.server.keepSettings(DEADLINE_MS);
    } catch (error) {
      if ((this.#lowDisk()?.freeBytes ?? Infinity) >= MB) throw error;
      return null;
    }
  }

  /**
   * Frees space on an almost full WAL disk while the server cannot be queried, because a server that is down
   * may need space to start. The needs of the other members are unknown then, so only as much WAL is removed
   * as the disk needs.
   */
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
    // WAL is removed before the value is changed, because a full disk has no space for the file with the new
    // value.
    if (trimToBytes !== null && room.canTrim === true) {
      const beforeLsn = Math.floor((this.#needs?.endLsn ?? 0) - trimToBytes) as Lsn;
      const trimmed = await supervisor.request({ kind: "trim-wal", beforeLsn, mostBytes: room.walBytes });
      // The failure is only logged, because a lower value still lets the next checkpoint free the space.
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

  /**
   * Sends the new value to the supervisor. Only the value in effect shows that the change is done, so each
   * iteration sends it again until then. Returns false if PostgreSQL has had enough time, and has not applied
   * the value.
   */
  async #change({ raisedBytes, reason }: KeepDecision): Promise<boolean> {
    const { supervisor, clock, log } = this.options;
    const megabytes = raisedBytes === null ? null : raisedBytes / MB;
    await ask(supervisor, { kind: "keep-wal", megabytes });
    if (this.#asked?.raisedBytes === raisedBytes) return clock.nowMs() - this.#asked.sinceMs < TURN_MS;
    this.#asked = { raisedBytes, sinceMs: clock.nowMs() };
    log.info("wal-keep.changed", { megabytes, why: reason });
    return true;
  }

  /**
   * Requests a checkpoint to remove old WAL, because a supervisor of release 0.5.0 cannot remove WAL itself.
   */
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
