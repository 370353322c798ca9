/** Raises this server's `wal_keep_size` as `decideKeep` says. It needs no leader, nothing waits for it, and at rest it takes no turn. */

import { isOpen } from "../../cluster/observation.ts";
import { type KeepSettings, type KeptWal, keepsWalForMembers } from "../../cluster/replication/kept-wal.ts";
import { lackOf } from "../../cluster/status/disk-room.ts";
import {
  decideKeep,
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

const MB = 2 ** 20;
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
  }

  /** A burst starts a turn with the look that shows it. */
  wakesOn(): string {
    const { status } = this.options;
    const need = [NOTICED_BYTES, this.#keptBytes].map((bytes) => this.#neededBytes > bytes);
    const hasGone = this.#distances.some(({ isGone }) => isGone);
    return [this.#mayAct(), status()?.instance, status()?.spec?.generation, hasGone, ...need].join();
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
    const isEnough =
      settings.raisedBytes === null && this.#neededBytes <= Math.max(settings.ownBytes, NOTICED_BYTES);
    const kept = isEnough ? null : await this.#adjust(settings);
    this.#keptBytes = kept?.raisedBytes ?? settings.ownBytes;
    const members = this.#distances
      .filter(({ bytes, isGone }) => isGone || (kept !== null && bytes > NOTICED_BYTES))
      .map(({ id, bytes, isGone }) => ({ id, behindBytes: bytes, ...(isGone ? { isGone } : {}) }));
    const asConfigured = { raisedBytes: null, limitBytes: settings.ownBytes, limitedBy: "disk" } as const;
    this.#status = kept === null && members.length === 0 ? null : { ...(kept ?? asConfigured), members };
    if (kept?.raisedBytes != null) return RAISED_MS;
    // Somebody may lower the value in a file meanwhile.
    return this.#status !== null || this.#neededBytes > NOTICED_BYTES ? TURN_MS : FOR_EVER;
  }

  async #adjust(settings: KeepSettings): Promise<Omit<KeptWal, "members">> {
    const { supervisor, consensus, clock } = this.options;
    const answer = await supervisor.request({ kind: "describe-wal-room" });
    if (!answer.ok && answer.code === "unsupported")
      return { raisedBytes: null, limitBytes: settings.ownBytes, limitedBy: "supervisor" };
    if (!answer.ok) throw new RequestRefused(answer.code, answer.message);
    const room = answer.walRoom;
    const neededAtMs = keepsWalForMembers(consensus.state) ? this.#neededAtMs : -Infinity;
    const view = { settings, room, neededBytes: this.#neededBytes, neededAtMs };
    const decision = decideKeep(view, clock.nowMs());
    this.#neededAtMs = decision.neededAtMs;
    const { raisedBytes, limitBytes } = decision;
    if (raisedBytes !== settings.raisedBytes) await this.#change(decision);
    const isLow = lackOf({ ...room, freeInodes: 0, totalInodes: 0 }, true) !== null;
    // Only a checkpoint removes WAL, and whatever fills the disk may write none.
    if (isLow && (raisedBytes ?? 0) < (settings.raisedBytes ?? 0)) void this.driver.guard(this.#checkpoint());
    return { raisedBytes, limitBytes, limitedBy: settings.isAltered ? "alter-system" : "disk" };
  }

  /** The value in force tells whether it is done: one that PostgreSQL has not read yet is sent again. */
  async #change({ raisedBytes, reason }: KeepDecision): Promise<void> {
    const megabytes = raisedBytes === null ? null : raisedBytes / MB;
    await ask(this.options.supervisor, { kind: "keep-wal", megabytes });
    this.options.log.info("wal-keep.changed", { megabytes, reason });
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
