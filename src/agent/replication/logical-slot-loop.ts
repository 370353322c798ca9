/**
 * Creates and drops the replication slots that are needed for logical slots to survive a failover, as
 * `planLogicalSlots` decides, and reports the logical slots in the member's status. Nothing waits for this
 * loop.
 */

import type { MemberId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import {
  canDecodeOnDemand,
  hasLogicalWalLevel,
  type LogicalSlot,
  type LogicalStatus,
  type ObservedLogicalSlots,
  whyNoSlotSync,
} from "../../cluster/replication/logical-slots.ts";
import { syncsSlotsBetweenSites } from "../../cluster/site/carried-slots.ts";
import {
  describeLogicalSlots,
  describeStandbyClusterSlots,
  describeUnsyncedSlots,
  type LogicalSlotsView,
  planLogicalSlots,
  planStandbyClusterSlots,
} from "../../decision/replication/plan-logical-slots.ts";
import type { LogicalSlotsPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface LogicalSlotLoopOptions extends ThisMember {
  readonly server: LogicalSlotsPort;
}

const INTERVAL_MS = 2_000;
const DEADLINE_MS = 2_000;

export class LogicalSlotLoop extends LoopBase<LogicalSlotLoopOptions> implements SideLoop {
  readonly name = "logical-slots";
  readonly needsPostgres = true;
  readonly retryMs = INTERVAL_MS;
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
  #wasStandbyCluster = false;

  wakeKey(): string {
    const { reign, generation } = this.options.consensus.state;
    return `${generation} ${reign?.epoch} ${reign?.fence === null} ${reign?.lineage?.timeline}`;
  }

  async iterate(): Promise<IterationPause> {
    const isLogicalEnabled = hasLogicalWalLevel(this.options.consensus.state.spec);
    const primary = this.#primarySlots();
    const mayHaveUnsyncedSlots = this.#mayHaveUnsyncedSlots();
    const isStandbyCluster = this.#isStandbyCluster();
    if ((!isLogicalEnabled && !mayHaveUnsyncedSlots) || isStandbyCluster !== this.#wasStandbyCluster)
      this.#status = null;
    if (isStandbyCluster !== this.#wasStandbyCluster) this.#mayHaveSlots = true;
    this.#wasStandbyCluster = isStandbyCluster;
    if (!this.#hasWork()) return { until: () => this.#hasWork() };
    if (primary === undefined) await this.#maintainStandbyClusterSlots();
    else {
      const observedSlots = await this.#maintainSlots(isLogicalEnabled, primary);
      if (!isLogicalEnabled && mayHaveUnsyncedSlots) this.#status = describeUnsyncedSlots(observedSlots);
      this.#mayHaveSlots = isLogicalEnabled || observedSlots.members.length > 0;
    }
    return INTERVAL_MS;
  }

  /**
   * Checks whether this member is a primary that may have logical slots although the spec does not ask for
   * them. A consumer can then create a slot that no standby synchronizes, and the operator must learn of it
   * before the primary changes. A former standby cluster may have `wal_level = logical` from its source, and
   * not in its spec.
   */
  #mayHaveUnsyncedSlots(): boolean {
    const { consensus, status } = this.options;
    const mayDecode =
      consensus.state.reign?.tookOverAt !== undefined || canDecodeOnDemand(status()?.postgresMajor ?? 0);
    return this.#primarySlots() === null && mayDecode;
  }

  #isStandbyCluster(): boolean {
    const { following, link } = this.options.consensus.state;
    return following != null && link != null;
  }

  async #maintainStandbyClusterSlots(): Promise<void> {
    const { server } = this.options;
    const observedSlots = await server.logicalSlots(DEADLINE_MS);
    for (const step of planStandbyClusterSlots(observedSlots)) await server.changeSlot(step, DEADLINE_MS);
    this.#mayHaveSlots = observedSlots.members.length + observedSlots.logical.length > 0;
    if (syncsSlotsBetweenSites(this.options.consensus.state))
      this.#status = describeStandbyClusterSlots(observedSlots);
  }

  #hasWork(): boolean {
    const postgres = this.options.status()?.postgres;
    if (this.#isStandbyCluster())
      return (
        postgres?.kind === "standby" &&
        acceptsSessions(postgres) &&
        (this.#mayHaveSlots || postgres.logicalSlots !== undefined || this.#isStatusPending())
      );
    const isLogicalEnabled = hasLogicalWalLevel(this.options.consensus.state.spec);
    return (
      (isLogicalEnabled || this.#mayHaveSlots || this.#mayHaveUnsyncedSlots()) &&
      this.#primarySlots() !== undefined
    );
  }

  /**
   * Checks whether a member of a standby cluster has to update its status even without any slot. The status
   * shows whether this server can synchronize slots at all, and when its oldest transaction or last replayed
   * commit stops being too old (`overdue`).
   */
  #isStatusPending(): boolean {
    const isUnknownOrOverdue = this.#status === null || this.#status.overdue !== undefined;
    return isUnknownOrOverdue && syncsSlotsBetweenSites(this.options.consensus.state);
  }

  async #maintainSlots(
    isLogicalEnabled: boolean,
    primary: readonly LogicalSlot[] | null,
  ): Promise<ObservedLogicalSlots> {
    const { server } = this.options;
    const readView = async (): Promise<LogicalSlotsView> => {
      const seen = await server.logicalSlots(DEADLINE_MS);
      const canSyncSlots = isLogicalEnabled && whyNoSlotSync(seen.version) === null;
      const hasSite = canSyncSlots && syncsSlotsBetweenSites(this.options.consensus.state);
      return {
        others: canSyncSlots ? this.#otherDataMemberIds() : [],
        seen,
        primary: canSyncSlots ? primary : null,
        hasStandbyCluster: hasSite,
      };
    };
    const before = await readView();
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
    const view = steps.length === 0 ? before : await readView();
    if (!isLogicalEnabled) return view.seen;
    this.#status = describeLogicalSlots({ ...view, primary }, failure);
    if (primary === null && this.#isSyncedSlotMissing(this.#status))
      await server.logRunningTransactions(DEADLINE_MS);
    return view.seen;
  }

  #otherDataMemberIds(): readonly MemberId[] {
    const { selfId, consensus } = this.options;
    return consensus.state.members
      .filter(({ id, kind, isLeaving }) => id !== selfId && kind === "data" && isLeaving !== true)
      .map(({ id }) => id);
  }

  /**
   * Returns the logical slots that the primary reports. Null if this member is the primary. Undefined if
   * there is no primary, or if the local PostgreSQL is not running in its role.
   */
  #primarySlots(): readonly LogicalSlot[] | null | undefined {
    const { selfId, consensus, status } = this.options;
    const { reign } = consensus.state;
    const kind = status()?.postgres.kind;
    if (reign === null || reign.fence !== null) return undefined;
    if (reign.primaryId === selfId) return kind === "primary" ? null : undefined;
    if (kind !== "standby" || !acceptsSessions(status()?.postgres)) return undefined;
    const primaryStatus = consensus.observations.get(reign.primaryId)?.status;
    // What the primary reported before its promotion was about its synchronized copies, so that report is
    // ignored.
    return primaryStatus?.postgres.kind === "primary" ? (primaryStatus.logical?.slots ?? []) : [];
  }

  /** Checks whether a standby or the other site lacks a complete synchronized copy of a failover slot. */
  #isSyncedSlotMissing({ slots }: LogicalStatus): boolean {
    const { selfId, consensus } = this.options;
    const failoverSlots = slots.filter(({ isKept }) => isKept);
    if (failoverSlots.length === 0) return false;
    return [...consensus.observations].some(([id, { status }]) => {
      const copies = status.link?.copies;
      if (copies !== undefined && failoverSlots.some(({ name }) => !copies.includes(name))) return true;
      const standbySlots = status.logical;
      if (id === selfId || status.postgres.kind !== "standby" || standbySlots === undefined) return false;
      return failoverSlots.some(
        ({ name }) => !standbySlots.slots.some((slot) => slot.name === name && slot.isKept),
      );
    });
  }
}
