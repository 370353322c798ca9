/** Raises this server's `wal_keep_size` as `decideKeep` says. It needs no leader, nothing waits for it, and at rest with the default it takes no turn. */

import { isOpen } from "../../cluster/observation.ts";
import { type KeepSettings, type KeptWal, keepsWalForMembers } from "../../cluster/replication/kept-wal.ts";
import {
  decideKeep,
  isQuiet,
  type KeepDecision,
  NOTICED_BYTES,
  neededBytes,
} from "../../decision/replication/decide-keep.ts";
import { type Distance, distancesOf, seeNeeds, type WalNeeds } from "../../decision/replication/wal-needs.ts";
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

type Adjusted = Omit<KeptWal, "members"> & Pick<KeepDecision, "raisedBytes">;

const MB = 2 ** 20;
/** Of a quiet cluster whose own value is too low. A disk that gets low starts a turn at once. */
const QUIET_MS = 60_000;
const TURN_MS = 5_000;
/** While it is raised the disk is watched. */
const RAISED_MS = 1_000;
const DEADLINE_MS = 2_000;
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
  #neededBytes = 0;
  #isQuiet = true;
  #hasSurplus = false;
  /** The value that was asked for, and is not in force yet. */
  #asked: { readonly raisedBytes: number | null; readonly sinceMs: number } | null = null;
  /** `wal_keep_size` after the last turn. */
  #keptBytes = 0;
  #owedCheckpoints = 0;
  /** A value that an earlier process has raised stays until the other members had time to be heard. */
  #neededAtMs = this.options.clock.nowMs();

  onChange(): void {
    const { selfId, consensus, status, clock } = this.options;
    const { state, observations } = consensus;
    this.#needs = seeNeeds(this.#needs, { state, selfId, own: status(), observations }, clock.nowMs());
    if (this.#needs === null) return;
    this.#distances = distancesOf(state, this.#needs);
    this.#neededBytes = neededBytes(this.#distances, this.#needs.recentBytes);
    this.#isQuiet = isQuiet(this.#distances, this.#needs.recentBytes);
  }

  /** A burst starts a turn with the look that shows it. */
  wakesOn(): string {
    const { instance, spec, lowDisks } = this.options.status() ?? {};
    const need = [this.#isQuiet, this.#neededBytes > this.#keptBytes, this.#neededBytes > 0];
    const hasGone = this.#distances.some(({ isGone }) => isGone);
    return [this.#mayAct(), instance, spec?.generation, lowDisks?.length, hasGone, ...need].join();
  }

  /** Not from a fence until the next primary has its timeline: no WAL is written meanwhile, and the promotion has the server to itself. */
  #mayAct(): boolean {
    const { reign, following } = this.options.consensus.state;
    const isSettled = following != null || (reign?.fence === null && reign.lineage !== null);
    return isSettled && this.#needs !== null && isOpen(this.options.status()?.postgres);
  }

  async turn(): Promise<Pause> {
    if (!this.#mayAct()) {
      this.#status = null;
      return FOR_EVER;
    }
    const settings = await this.options.server.keepSettings(DEADLINE_MS);
    const isEnough = !settings.isRaisedInFiles && this.#neededBytes <= settings.ownBytes;
    const kept = isEnough ? null : await this.#adjust(settings);
    if (kept === null) this.#asked = null;
    this.#keptBytes = kept?.raisedBytes ?? settings.ownBytes;
    const members = this.#distances
      .filter(({ bytes, isGone }) => isGone || (kept !== null && bytes > NOTICED_BYTES))
      .map(({ id, bytes, isGone }) => ({ id, behindBytes: bytes, ...(isGone ? { isGone } : {}) }));
    const { limitBytes = settings.ownBytes, limitedBy = "disk" } = kept ?? {};
    this.#status = members.length === 0 ? null : { limitBytes, limitedBy, members };
    if (this.#asked !== null) return limitedBy === "configuration" ? TURN_MS : RAISED_MS;
    if (this.#isQuiet && this.#keptBytes < 2 * this.#neededBytes && kept !== null) return QUIET_MS;
    if (kept?.raisedBytes != null) return RAISED_MS;
    // Somebody may lower the value in a file meanwhile.
    return this.#status !== null || !this.#isQuiet ? TURN_MS : FOR_EVER;
  }

  async #adjust(settings: KeepSettings): Promise<Adjusted> {
    const { supervisor, consensus, clock } = this.options;
    const inForce = {
      raisedBytes: settings.raisedBytes,
      limitBytes: settings.raisedBytes ?? settings.ownBytes,
    };
    const answer = await supervisor.request({ kind: "describe-wal-room" });
    if (!answer.ok && answer.code === "unsupported") return { ...inForce, limitedBy: "supervisor" };
    if (!answer.ok) throw new RequestRefused(answer.code, answer.message);
    const neededAtMs = keepsWalForMembers(consensus.state) ? this.#neededAtMs : -Infinity;
    const heldBytes = this.#needs === null ? 0 : this.#needs.endLsn - this.#needs.fromLsn;
    const view = {
      settings,
      room: answer.walRoom,
      neededBytes: this.#neededBytes,
      heldBytes,
      neededAtMs,
      hasSurplus: this.#hasSurplus,
    };
    const decision = decideKeep(view, clock.nowMs());
    this.#neededAtMs = decision.neededAtMs;
    const { raisedBytes, limitBytes } = decision;
    const isDone =
      raisedBytes === settings.raisedBytes && settings.isRaisedInFiles === (raisedBytes !== null);
    if (isDone) this.#asked = null;
    else if (!(await this.#change(decision))) return { ...inForce, limitedBy: "configuration" };
    this.#hasSurplus = decision.hasSurplus;
    if (decision.needsCheckpoint) void this.driver.guard(this.#checkpoint());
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

  /** One at a time, and one more if the value was lowered again meanwhile. */
  async #checkpoint(): Promise<void> {
    const { server, clock } = this.options;
    this.#owedCheckpoints += 1;
    if (this.#owedCheckpoints > 1) return;
    try {
      while (this.#owedCheckpoints > 0) {
        const owed = this.#owedCheckpoints;
        await clock.sleep(RELOAD_MS);
        await server.checkpoint(CHECKPOINT_MS);
        this.#owedCheckpoints -= owed;
      }
    } finally {
      this.#owedCheckpoints = 0;
    }
  }
}
