/**
 * Tracks the subscriptions that are paused after a restore (`roadmap/0019-logical-replication.md`).
 *
 * A publisher continues at its slot's position, whatever position a restored subscriber requests, so the
 * changes in between would never arrive. After a restore, subscriptions therefore stay paused until an
 * operator resumes or drops them.
 */
import type { Epoch } from "../../base/ids.ts";
import type { DeclaredSpec } from "../roles/declared.ts";

/** Identifies a subscription by its database and name. */
export interface SubscriptionPlace {
  readonly database: string;
  readonly name: string;
}

/**
 * The pause of subscriptions that the latest restore caused, or the latest event of the kind that `reason`
 * names.
 */
export interface RestorePause {
  /** The epoch that started with the restored data. */
  readonly epoch: Epoch;
  /**
   * When the pause started. The time distinguishes this pause from one with the same epoch number in another
   * cluster that had the same data.
   */
  readonly atMs: number;
  /** The cause of the pause. If absent, the cause is a restore. */
  readonly reason?: "major-upgrade" | "major-rollback" | "accepted-loss";
  /**
   * The subscriptions that were declared when the pause started, and that nobody has resumed or dropped
   * since. Undeclared paused subscriptions are recognized by a replication origin in the data.
   */
  readonly declared: readonly SubscriptionPlace[];
  /**
   * The logical slots that are dropped when the pause is applied, because their consumers may be ahead of
   * this data. If absent, no slots are dropped.
   */
  readonly slots?: readonly string[];
  /**
   * The `atMs` of the earlier pause from which `slots` was inherited. If that pause or a later one was
   * already applied to the data, the slots are not dropped again. Absent if this pause listed the slots
   * itself.
   */
  readonly slotsSinceMs?: number;
}

/** The name prefix of the replication origin which records in the data that a pause was applied. */
export const DONE_PREFIX = "guacamole_restored_";

/** Which pause of subscriptions has been applied to a server's data. */
export interface PauseSeen {
  /**
   * The name of the replication origin that records the applied pause. Absent if there is no such origin, or
   * if that is unknown.
   */
  readonly pauseDone?: string;
}

/** Returns the name of the replication origin which records that the given pause was applied. */
export function doneMarkOf({ epoch, atMs }: RestorePause): string {
  return `${DONE_PREFIX}${epoch}_${atMs}`;
}

/**
 * Creates a pause of all declared subscriptions, for data that may lack changes which its publishers regard
 * as delivered.
 */
export function beginPause(declared: DeclaredSpec | undefined, epoch: Epoch, atMs: number): RestorePause {
  return { epoch, atMs, declared: declaredSubscriptions(declared) };
}

/** Returns the declared subscriptions, without those that are declared to be dropped. */
export function declaredSubscriptions(declared: DeclaredSpec | undefined): readonly SubscriptionPlace[] {
  return Object.entries(declared?.databases ?? {}).flatMap(([database, { subscriptions = {} }]) =>
    Object.entries(subscriptions).flatMap(([name, spec]) => (spec === null ? [] : [{ database, name }])),
  );
}

/** Checks whether a list contains the given subscription. */
export function isAmong(places: readonly SubscriptionPlace[], place: SubscriptionPlace): boolean {
  return places.some(({ database, name }) => database === place.database && name === place.name);
}

/**
 * Returns the cluster state's `restorePause` after the declarations have changed or a subscription was
 * resumed. A subscription that is dropped and declared again is a new one, and is not paused.
 */
export function pauseAfter(
  pause: RestorePause | undefined,
  declared: DeclaredSpec | undefined,
  resumed?: SubscriptionPlace,
): { readonly restorePause?: RestorePause } {
  if (pause === undefined) return {};
  const [wanted, ended] = [declaredSubscriptions(declared), resumed === undefined ? [] : [resumed]];
  const left = pause.declared.filter((place) => isAmong(wanted, place) && !isAmong(ended, place));
  return { restorePause: { ...pause, declared: left } };
}

/**
 * Returns the declared subscriptions that must be neither enabled nor created. Below feature level 6 the
 * cluster state does not record restores, so the subscriptions that have a pause origin in the data
 * (`marked`) are used instead.
 */
export function heldSubscriptions(
  pause: RestorePause | undefined,
  marked: readonly SubscriptionPlace[],
): readonly SubscriptionPlace[] {
  return pause?.declared ?? marked;
}
