/**
 * Creates and drops the replication slots that are needed for logical slots to survive a failover, as
 * `planLogicalSlots` decides, and reports the logical slots in the member's status. Nothing waits for this
 * loop.
 */

import type { MemberId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { isOpen } from "../../cluster/observation.ts";
import {
  decodesOnDemand,
  type LogicalSlot,
  type LogicalStatus,
  type SeenLogicalSlots,
  wantsLogicalSlots,
  whyNoCopies,
} from "../../cluster/replication/logical-slots.ts";
import { carriesSlots } from "../../cluster/site/carried-slots.ts";
import {
  describeFollowerSlots,
  describeLogicalSlots,
  describeUncopiedSlots,
  type LogicalSlotsView,
  planFollowerSlots,
  planLogicalSlots,
} from "../../decision/replication/plan-logical-slots.ts";
import type { OwnMember } from "../own-member.ts";
import type { LogicalSlotsPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface LogicalSlotLoopOptions extends OwnMember {
  readonly server: LogicalSlotsPort;
}

const TURN_MS = 2_000;
const DEADLINE_MS = 2_000;

export class LogicalSlotLoop extends LoopBase<LogicalSlotLoopOptions> implements SideLoop {
  readonly name = "logical-slots";
  readonly needsPostgres = true;
  readonly retryMs = TURN_MS;
  readonly reports = () => ({ logical: this.#status });
  /** Null if logical replication is not in use, or nothing is known about its slots yet. */
  #status: LogicalStatus | null = null;
  /**
   * True until the server is known to have no slots to manage. If logical replication is off, its leftover
   * slots are dropped once.
   */
  #mayHaveSlots = true;
  /**
   * Whether this site was a standby cluster at the last iteration. What was observed in the other role does
   * not apply.
   */
  #hasFollowed = false;

  wakesOn(): string {
    const { reign, generation } = this.options.consensus.state;
    return `${generation} ${reign?.epoch} ${reign?.fence === null} ${reign?.lineage?.timeline}`;
  }

  async turn(): Promise<Pause> {
    const isWanted = wantsLogicalSlots(this.options.consensus.state);
    const primary = this.#primary();
    const isWatched = this.#isWatched();
    const follows = this.#follows();
    if ((!isWanted && !isWatched) || follows !== this.#hasFollowed) this.#status = null;
    if (follows !== this.#hasFollowed) this.#mayHaveSlots = true;
    this.#hasFollowed = follows;
    if (!this.#hasWork()) return { until: () => this.#hasWork() };
    if (primary === undefined) await this.#tendFollower();
    else {
      const seen = await this.#tend(isWanted, primary);
      if (!isWanted && isWatched) this.#status = describeUncopiedSlots(seen);
      this.#mayHaveSlots = isWanted || seen.members.length > 0;
    }
    return TURN_MS;
  }

  /**
   * Checks whether this member is a primary that may have logical slots although the spec does not ask for
   * them. A consumer can then create a slot that no standby synchronizes, and the operator must learn of it
   * before the primary changes. A former standby cluster may have `wal_level = logical` from its source, and
   * not in its spec.
   */
  #isWatched(): boolean {
    const { consensus, status } = this.options;
    const mayDecode =
      consensus.state.reign?.tookOverAt !== undefined || decodesOnDemand(status()?.postgresMajor ?? 0);
    return this.#primary() === null && mayDecode;
  }

  #follows(): boolean {
    const { following, link } = this.options.consensus.state;
    return following != null && link != null;
  }

  async #tendFollower(): Promise<void> {
    const { server } = this.options;
    const seen = await server.logicalSlots(DEADLINE_MS);
    for (const step of planFollowerSlots(seen)) await server.changeSlot(step, DEADLINE_MS);
    this.#mayHaveSlots = seen.members.length + seen.logical.length > 0;
    if (carriesSlots(this.options.consensus.state)) this.#status = describeFollowerSlots(seen);
  }

  #hasWork(): boolean {
    const postgres = this.options.status()?.postgres;
    if (this.#follows())
      return (
        postgres?.kind === "standby" &&
        isOpen(postgres) &&
        (this.#mayHaveSlots || postgres.logicalSlots !== undefined || this.#isStatusOwed())
      );
    const isWanted = wantsLogicalSlots(this.options.consensus.state);
    return (isWanted || this.#mayHaveSlots || this.#isWatched()) && this.#primary() !== undefined;
  }

  /**
   * Checks whether a member of a standby cluster has to update its status even without any slot. The status
   * shows whether this server can synchronize slots at all, and when it stops being `overdue`.
   */
  #isStatusOwed(): boolean {
    const isOpenQuestion = this.#status === null || this.#status.overdue !== undefined;
    return isOpenQuestion && carriesSlots(this.options.consensus.state);
  }

  async #tend(isWanted: boolean, primary: readonly LogicalSlot[] | null): Promise<SeenLogicalSlots> {
    const { server } = this.options;
    const look = async (): Promise<LogicalSlotsView> => {
      const seen = await server.logicalSlots(DEADLINE_MS);
      const isAble = isWanted && whyNoCopies(seen.version) === null;
      const hasSite = isAble && carriesSlots(this.options.consensus.state);
      return { others: isAble ? this.#others() : [], seen, primary: isAble ? primary : null, hasSite };
    };
    const before = await look();
    const steps = planLogicalSlots(before);
    let failure: string | null = null;
    for (const step of steps) {
      try {
        await server.changeSlot(step, DEADLINE_MS);
      } catch (error) {
        // A step can fail because the slot's user has just reconnected, or because `max_replication_slots` is
        // reached.
        failure = messageOf(error);
      }
    }
    const view = steps.length === 0 ? before : await look();
    if (!isWanted) return view.seen;
    this.#status = describeLogicalSlots({ ...view, primary }, failure);
    if (primary === null && this.#isCopyMissing(this.#status)) await server.markTransactions(DEADLINE_MS);
    return view.seen;
  }

  #others(): readonly MemberId[] {
    const { selfId, consensus } = this.options;
    return consensus.state.members
      .filter(({ id, kind, isLeaving }) => id !== selfId && kind === "data" && isLeaving !== true)
      .map(({ id }) => id);
  }

  /**
   * Returns the logical slots that the primary reports. Null if this member is the primary. Undefined if
   * there is no primary, or if the local PostgreSQL is not running in its role.
   */
  #primary(): readonly LogicalSlot[] | null | undefined {
    const { selfId, consensus, status } = this.options;
    const { reign } = consensus.state;
    const kind = status()?.postgres.kind;
    if (reign === null || reign.fence !== null) return undefined;
    if (reign.primaryId === selfId) return kind === "primary" ? null : undefined;
    if (kind !== "standby" || !isOpen(status()?.postgres)) return undefined;
    const theirs = consensus.observations.get(reign.primaryId)?.status;
    // What the primary reported before its promotion was about its synchronized copies, so that report is
    // ignored.
    return theirs?.postgres.kind === "primary" ? (theirs.logical?.slots ?? []) : [];
  }

  /** Checks whether a standby or the other site lacks a complete synchronized copy of a failover slot. */
  #isCopyMissing({ slots }: LogicalStatus): boolean {
    const { selfId, consensus } = this.options;
    const kept = slots.filter(({ isKept }) => isKept);
    if (kept.length === 0) return false;
    return [...consensus.observations].some(([id, { status }]) => {
      const copies = status.link?.copies;
      if (copies !== undefined && kept.some(({ name }) => !copies.includes(name))) return true;
      const theirs = status.logical;
      if (id === selfId || status.postgres.kind !== "standby" || theirs === undefined) return false;
      return kept.some(({ name }) => !theirs.slots.some((slot) => slot.name === name && slot.isKept));
    });
  }
}
