/**
 * Keeps the declared replication slots, and those that keep WAL for members, on the local PostgreSQL as `planSlots` says. Nothing waits for
 * it: a failover goes on without slots, and they follow.
 */

import type { Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { isOpen, type Observation } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import {
  declaredSlots,
  isAwaited,
  type SeenSlots,
  type SlotStep,
  type SlotsStatus,
} from "../../cluster/replication/replication-slots.ts";
import { isRetentionSlot, retainingMembers } from "../../cluster/replication/retention-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  describeSlots,
  lostSlots,
  planSlots,
  type SlotsView,
} from "../../decision/replication/plan-slots.ts";
import { retentionView } from "../../decision/replication/retention-view.ts";
import type { OwnMember } from "../own-member.ts";
import type { SlotsPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface SlotLoopOptions extends OwnMember {
  readonly server: SlotsPort;
}

const TURN_MS = 5_000;
const DEADLINE_MS = 2_000;

function slotNames({ spec, droppedSlots = [] }: ClusterState): readonly string[] {
  return [...declaredSlots(spec), ...droppedSlots.map(({ name }) => name)];
}

function hasSlots(state: ClusterState): boolean {
  return slotNames(state).length + retainingMembers(state).length > 0;
}

export class SlotLoop extends LoopBase<SlotLoopOptions> implements SideLoop {
  readonly name = "slots";
  readonly needsPostgres = true;
  readonly retryMs = TURN_MS;
  readonly reports = () => ({ slots: this.#status });
  /** Null: there is no such slot, or nothing is known yet. */
  #status: SlotsStatus | null = null;
  /** Slots for members may be left from before this member started, so it looks for them once even if none is wanted. */
  #mayRetain = true;
  /** A lost slot is replaced at once, so only this tells of it. */
  #lost: readonly string[] = [];
  /** Why the last step for a slot failed. */
  readonly #failures = new Map<string, string>();

  wakesOn(): string {
    return String(this.options.consensus.state.generation);
  }

  async turn(): Promise<Pause> {
    const { state } = this.options.consensus;
    const names = slotNames(state);
    if (retainingMembers(state).length > 0) this.#mayRetain = true;
    if (names.length === 0 && !this.#mayRetain) {
      this.#status = null;
      return { until: () => hasSlots(this.options.consensus.state) };
    }
    const primary = this.#primary();
    if (primary === undefined) return { until: () => this.#primary() !== undefined };
    const look = async () => this.#views(state, primary, await this.options.server.slots(names, DEADLINE_MS));
    const before = await look();
    const [declared] = before;
    this.#lost = primary === null && declared !== undefined ? lostSlots(this.#lost, declared) : [];
    const steps = before.flatMap(planSlots);
    for (const step of steps) await this.#carryOut(step);
    const slots = (steps.length === 0 ? before : await look())
      .flatMap((view) => describeSlots(view, this.#failures))
      .map((slot) => (this.#lost.includes(slot.name) ? { ...slot, wasLost: true as const } : slot));
    this.#mayRetain = slots.some(({ name }) => isRetentionSlot(name));
    this.#status = names.length + slots.length === 0 ? null : { generation: state.generation, slots };
    return TURN_MS;
  }

  /** The declared slots, and those for members. */
  #views(state: ClusterState, positions: SlotsView["positions"], seen: SeenSlots): readonly SlotsView[] {
    const { selfId, consensus } = this.options;
    return [
      {
        declared: declaredSlots(state.spec),
        dropped: (state.droppedSlots ?? []).map(({ name }) => name),
        awaited: (state.droppedSlots ?? []).filter((slot) => isAwaited(state, slot)).map(({ name }) => name),
        seen: seen.slots,
        redoLsn: seen.redoLsn,
        positions,
        heldElsewhere: this.#heldElsewhere(),
        areOthersKnown: this.#others().every(
          (seen) =>
            seen?.isConnected === true &&
            seen.status.postgres.kind === "standby" &&
            seen.status.slots?.generation === state.generation,
        ),
      },
      retentionView(state, selfId, consensus.observations, seen),
    ];
  }

  /** The slots' positions on the primary. Null: it is here. Undefined: there is none, or PostgreSQL does not run here. */
  #primary(): ReadonlyMap<string, Lsn> | null | undefined {
    const { selfId, consensus, status } = this.options;
    const { reign } = consensus.state;
    const kind = status()?.postgres.kind;
    if (reign === null || reign.fence !== null) return undefined;
    if (reign.primaryId === selfId) return kind === "primary" ? null : undefined;
    if (kind !== "standby" || !isOpen(status()?.postgres)) return undefined;
    const theirs = consensus.observations.get(reign.primaryId)?.status;
    // What it reported before its promotion was about another history.
    const isOfThisReign = theirs?.postgres.kind === "primary" && theirs.promises.walEpoch === reign.epoch;
    const slots = isOfThisReign ? (theirs.slots?.slots ?? []) : [];
    return new Map(
      slots.flatMap(({ name, restartLsn }) => (restartLsn === null ? [] : [[name, restartLsn]])),
    );
  }

  /** Of the members that may serve a slot's user one day: a delayed standby is never primary, and may be of a former history. */
  #others(): readonly (Observation | undefined)[] {
    const { selfId, consensus } = this.options;
    const { members, spec } = consensus.state;
    return members
      .filter(({ id, name, kind }) => id !== selfId && kind === "data" && delayOf(spec, name) === null)
      .map(({ id }) => consensus.observations.get(id));
  }

  #heldElsewhere(): ReadonlySet<string> {
    const slots = this.#others().flatMap((seen) => seen?.status.slots?.slots ?? []);
    return new Set(slots.flatMap(({ name, restartLsn }) => (restartLsn === null ? [] : [name])));
  }

  async #carryOut(step: SlotStep): Promise<void> {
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
