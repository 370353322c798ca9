/**
 * Maintains physical replication slots on the local PostgreSQL, as `planSlots` decides: the declared slots,
 * and the slots that retain WAL for members. Nothing waits for this loop. A failover proceeds without the
 * slots, and they are updated afterwards.
 */

import type { Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { acceptsSessions, type Observation } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import {
  declaredSlots,
  isNeededForAdoption,
  type ObservedSlots,
  type SlotStep,
  type SlotsStatus,
} from "../../cluster/replication/replication-slots.ts";
import { isRetentionSlot, membersWithRetentionSlots } from "../../cluster/replication/retention-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  describeSlots,
  lostSlots,
  planSlots,
  type SlotsView,
} from "../../decision/replication/plan-slots.ts";
import { retentionSlotsViewOf } from "../../decision/replication/retention-view.ts";
import type { SlotsPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface SlotLoopOptions extends ThisMember {
  readonly server: SlotsPort;
}

const INTERVAL_MS = 5_000;
const DEADLINE_MS = 2_000;

function slotNames({ spec, droppedSlots = [] }: ClusterState): readonly string[] {
  return [...declaredSlots(spec), ...droppedSlots.map(({ name }) => name)];
}

function hasSlots(state: ClusterState): boolean {
  return slotNames(state).length + membersWithRetentionSlots(state).length > 0;
}

export class SlotLoop extends LoopBase<SlotLoopOptions> implements SideLoop {
  readonly name = "slots";
  readonly needsPostgres = true;
  readonly retryMs = INTERVAL_MS;
  readonly reports = () => ({ slots: this.#status });
  /** Null if there is no slot to maintain, or nothing is known yet. */
  #status: SlotsStatus | null = null;
  /**
   * True while slots for members may exist. Such slots may remain from before this member started, so the
   * loop checks for them once even if none is configured.
   */
  #mayHaveRetentionSlots = true;
  /**
   * The declared slots that PostgreSQL has invalidated. An invalidated slot is recreated at once, so only
   * this list shows the loss.
   */
  #lostSlotNames: readonly string[] = [];
  /** The reason why the last step for a slot failed, by the slot's name. */
  readonly #failures = new Map<string, string>();

  wakeKey(): string {
    return String(this.options.consensus.state.generation);
  }

  async iterate(): Promise<IterationPause> {
    const { state } = this.options.consensus;
    const names = slotNames(state);
    if (membersWithRetentionSlots(state).length > 0) this.#mayHaveRetentionSlots = true;
    if (names.length === 0 && !this.#mayHaveRetentionSlots) {
      this.#status = null;
      return { until: () => hasSlots(this.options.consensus.state) };
    }
    const primaryPositions = this.#primaryPositions();
    if (primaryPositions === undefined) return { until: () => this.#primaryPositions() !== undefined };
    const readViews = async () =>
      this.#slotPlanningInputs(state, primaryPositions, await this.options.server.slots(names, DEADLINE_MS));
    const before = await readViews();
    const [declaredView] = before;
    this.#lostSlotNames =
      primaryPositions === null && declaredView !== undefined
        ? lostSlots(this.#lostSlotNames, declaredView)
        : [];
    const steps = before.flatMap(planSlots);
    for (const step of steps) await this.#executeStep(step);
    const slots = (steps.length === 0 ? before : await readViews())
      .flatMap((view) => describeSlots(view, this.#failures))
      .map((slot) => (this.#lostSlotNames.includes(slot.name) ? { ...slot, wasLost: true as const } : slot));
    this.#mayHaveRetentionSlots = slots.some(({ name }) => isRetentionSlot(name));
    this.#status = names.length + slots.length === 0 ? null : { generation: state.generation, slots };
    return INTERVAL_MS;
  }

  /** Returns two views for `planSlots`: one of the declared slots, and one of the slots for members. */
  #slotPlanningInputs(
    state: ClusterState,
    positions: SlotsView["positions"],
    observed: ObservedSlots,
  ): readonly SlotsView[] {
    const { selfId, consensus } = this.options;
    return [
      {
        declared: declaredSlots(state.spec),
        dropped: (state.droppedSlots ?? []).map(({ name }) => name),
        awaited: (state.droppedSlots ?? [])
          .filter((slot) => isNeededForAdoption(state, slot))
          .map(({ name }) => name),
        seen: observed.slots,
        redoLsn: observed.redoLsn,
        positions,
        retainedElsewhere: this.#slotsHeldElsewhere(),
        haveAllMembersReported: this.#otherPromotableMembers().every(
          (seen) =>
            seen?.isConnected === true &&
            seen.status.postgres.kind === "standby" &&
            seen.status.slots?.generation === state.generation,
        ),
      },
      retentionSlotsViewOf(state, selfId, consensus.observations, observed),
    ];
  }

  /**
   * Returns the `restart_lsn` of each slot on the primary. Null if this member is the primary. Undefined if
   * there is no primary, or if the local PostgreSQL is not running in its role.
   */
  #primaryPositions(): ReadonlyMap<string, Lsn> | null | undefined {
    const { selfId, consensus, status } = this.options;
    const { reign } = consensus.state;
    const kind = status()?.postgres.kind;
    if (reign === null || reign.fence !== null) return undefined;
    if (reign.primaryId === selfId) return kind === "primary" ? null : undefined;
    if (kind !== "standby" || !acceptsSessions(status()?.postgres)) return undefined;
    const primaryStatus = consensus.observations.get(reign.primaryId)?.status;
    // Positions that the primary reported before its promotion belong to another WAL history, so they are
    // ignored.
    const isOfThisEpoch =
      primaryStatus?.postgres.kind === "primary" && primaryStatus.promises.walEpoch === reign.epoch;
    const slots = isOfThisEpoch ? (primaryStatus.slots?.slots ?? []) : [];
    return new Map(
      slots.flatMap(({ name, restartLsn }) => (restartLsn === null ? [] : [[name, restartLsn]])),
    );
  }

  /**
   * Returns the observations of the other members that may one day serve a slot's user. Delayed standbys are
   * left out, because they never become primary, and may be on a former timeline.
   */
  #otherPromotableMembers(): readonly (Observation | undefined)[] {
    const { selfId, consensus } = this.options;
    const { members, spec } = consensus.state;
    return members
      .filter(({ id, name, kind }) => id !== selfId && kind === "data" && delayOf(spec, name) === null)
      .map(({ id }) => consensus.observations.get(id));
  }

  #slotsHeldElsewhere(): ReadonlySet<string> {
    const slots = this.#otherPromotableMembers().flatMap((observed) => observed?.status.slots?.slots ?? []);
    return new Set(slots.flatMap(({ name, restartLsn }) => (restartLsn === null ? [] : [name])));
  }

  async #executeStep(step: SlotStep): Promise<void> {
    const { server, log } = this.options;
    try {
      await server.changeSlot(step, DEADLINE_MS);
      this.#failures.delete(step.name);
      if (step.kind !== "advance") log.info("slots.changed", { slot: step.name, what: step.kind });
    } catch (error) {
      const why = messageOf(error);
      if (this.#failures.get(step.name) !== why)
        log.warn("slots.failed", { slot: step.name, what: step.kind, why });
      this.#failures.set(step.name, why);
    }
  }
}
