/**
 * Plans the creation and removal of a declared logical slot, with pure functions.
 *
 * A replication origin in the data records that the slot was created. If the origin exists and the slot does
 * not, the slot is lost. A slot is dropped only if it has its origin, and the origin is dropped with it, so a
 * removal takes effect only once.
 */

import {
  DEFAULT_PLUGIN,
  type LogicalSlotSpec,
  slotCreationOriginOf,
} from "../../cluster/replication/logical-replication.ts";
import type { SlotStatement } from "../../cluster/replication/subscriptions.ts";
import type { DeclaredProblem, ObservedLogicalReplication } from "../../cluster/roles/catalog.ts";
import type { DeclaredChanges, DeclaredSpec } from "../../cluster/roles/declared.ts";
import type { LogicalPlan } from "../roles/catalog-step.ts";

export interface DeclaredSlotView {
  /** The name of the slot's database. */
  readonly inside: string;
  readonly slot: string;
  readonly observed: ObservedLogicalReplication;
  /** The names of the logical slots that are declared in any database. */
  readonly declaredSlots: ReadonlySet<string>;
  /**
   * True if the slot was declared when commits were last lost, so that its replication origin may have been
   * lost with them.
   */
  readonly wasDeclaredBeforeDataLoss: boolean;
}

/** Plans the next step for one declared logical slot. @param spec null if the slot is to be dropped. */
export function planDeclaredSlot(view: DeclaredSlotView, spec: LogicalSlotSpec | null): LogicalPlan {
  const what = `logical slot ${view.slot}`;
  const next = spec === null ? removalStepOf(view) : nextStepOf(view, spec);
  if (typeof next === "string") {
    const missing = spec !== null && isMissing(view) && { missingSlot: view.slot };
    return { steps: [], unmet: [{ what, reason: `The ${what} ${next}.`, ...missing }] };
  }
  const upkeep = next?.kind === "mark-logical-slot" ? ({ isUpkeep: true } as const) : {};
  return { steps: next === null ? [] : [{ statement: next, what, ...upkeep }], unmet: [] };
}

/** Checks whether a slot that was created, or may have been, is gone. */
function isMissing({ slot, observed, wasDeclaredBeforeDataLoss }: DeclaredSlotView): boolean {
  const wasCreated = observed.slotMarks.has(slotCreationOriginOf(slot)) || wasDeclaredBeforeDataLoss;
  return wasCreated && !observed.slots.some(({ name }) => name === slot);
}

function removalStepOf({
  inside,
  slot,
  observed,
  declaredSlots,
}: DeclaredSlotView): SlotStatement | string | null {
  const existingSlot = observed.slots.find(({ name }) => name === slot);
  const isInThisDatabase = existingSlot?.database === inside;
  // The slot gets its replication origin when its creation finishes, and is dropped after that.
  if (isInThisDatabase && existingSlot.confirmedLsn === null && !existingSlot.isLost)
    return "is still being created, and is dropped after that";
  const belongsToDeclaration = existingSlot === undefined ? !declaredSlots.has(slot) : isInThisDatabase;
  if (!belongsToDeclaration || !observed.slotMarks.has(slotCreationOriginOf(slot))) return null;
  return { kind: "drop-logical-slot", inside, slot, isThere: isInThisDatabase };
}

/**
 * Returns the next statement for a slot that should exist, or null if none is needed. A string is the reason
 * why the slot is not as declared.
 */
function nextStepOf(
  view: DeclaredSlotView,
  { plugin = DEFAULT_PLUGIN }: LogicalSlotSpec,
): SlotStatement | string | null {
  const { inside, slot, observed } = view;
  const existingSlot = observed.slots.find(({ name }) => name === slot);
  const hasOrigin = observed.slotMarks.has(slotCreationOriginOf(slot));
  const recreateAdvice = `drop it ('guacamole slot remove ${slot}'), add it again, and resynchronize the consumer from scratch`;
  if (existingSlot !== undefined && existingSlot.database !== inside)
    return `has the name of ${existingSlot.database === null ? "a physical slot" : `a slot of the database ${existingSlot.database}`}: choose another`;
  if (!hasOrigin && observed.subscribedSlots.some((each) => each.slot === slot && each.isOwn))
    return "has the name of a subscription's slot: choose another";
  if (isMissing(view))
    return `was lost in a failover, switchover, major upgrade or restore, or was dropped with SQL. Its consumer has missed changes: ${recreateAdvice}`;
  if (existingSlot === undefined || (existingSlot.confirmedLsn === null && !existingSlot.isLost))
    return { kind: "create-logical-slot", inside, slot, plugin };
  if (!hasOrigin) return { kind: "mark-logical-slot", inside, slot };
  if (existingSlot.isLost)
    return `needs WAL that PostgreSQL has removed. Its consumer missed changes: ${recreateAdvice}`;
  return existingSlot.plugin === plugin
    ? null
    : `has the plugin ${existingSlot.plugin}, which cannot be changed: ${recreateAdvice}`;
}

/**
 * Returns the change that deletes finished slot removals from the spec, or null if there are none. It is
 * called after a check of the catalogs that found nothing to do.
 */
export function withoutRemovedSlots(
  { databases = {} }: DeclaredSpec,
  problems: readonly DeclaredProblem[],
): DeclaredChanges | null {
  const changedDatabases = Object.entries(databases).flatMap(
    ([name, { since: _, logicalSlots = {}, ...spec }]) => {
      const databaseProblems = problems.filter((each) => each.kind === "database" && each.name === name);
      // A removal also stays in the spec while its database has drift, because changing the database's
      // declaration would revert drift that was only meant to be reported.
      const isRemovalPending = (slot: string) =>
        databaseProblems.some(
          ({ what, state }) => state === "drift" || what === undefined || what === `logical slot ${slot}`,
        );
      const remainingSlots = Object.entries(logicalSlots).filter(
        ([slot, each]) => each !== null || isRemovalPending(slot),
      );
      if (remainingSlots.length === Object.keys(logicalSlots).length) return [];
      return [
        [
          name,
          {
            ...spec,
            ...(remainingSlots.length === 0 ? {} : { logicalSlots: Object.fromEntries(remainingSlots) }),
          },
        ] as const,
      ];
    },
  );
  return changedDatabases.length === 0 ? null : { databases: Object.fromEntries(changedDatabases) };
}
