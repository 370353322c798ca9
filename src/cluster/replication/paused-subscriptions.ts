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
export interface SubscriptionRef {
  readonly database: string;
  readonly name: string;
}

/**
 * The pause of subscriptions that the latest restore caused, or the latest event of the kind that `reason`
 * names.
 */
export interface RestorePause {
  /** The epoch (a primary's term of office) that started with the restored data. */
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
  readonly declared: readonly SubscriptionRef[];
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
export const APPLIED_PAUSE_ORIGIN_PREFIX = "guacamole_restored_";

/** Which pause of subscriptions has been applied to a server's data. */
export interface ObservedRestorePause {
  /**
   * The name of the replication origin that records the applied pause. Absent if there is no such origin, or
   * if that is unknown.
   */
  readonly pauseDone?: string;
}

/** Returns the name of the replication origin which records that the given pause was applied. */
export function appliedPauseOriginOf({ epoch, atMs }: RestorePause): string {
  return `${APPLIED_PAUSE_ORIGIN_PREFIX}${epoch}_${atMs}`;
}

/**
 * Creates a pause of all declared subscriptions, for data that may lack changes which its publishers regard
 * as delivered.
 */
export function createRestorePause(
  declared: DeclaredSpec | undefined,
  epoch: Epoch,
  atMs: number,
): RestorePause {
  return { epoch, atMs, declared: declaredSubscriptions(declared) };
}

/** Returns the declared subscriptions, without those that are declared to be dropped. */
export function declaredSubscriptions(declared: DeclaredSpec | undefined): readonly SubscriptionRef[] {
  return Object.entries(declared?.databases ?? {}).flatMap(([database, { subscriptions = {} }]) =>
    Object.entries(subscriptions).flatMap(([name, spec]) => (spec === null ? [] : [{ database, name }])),
  );
}

/** Checks whether a list contains the given subscription. */
export function includesSubscription(
  subscriptions: readonly SubscriptionRef[],
  subscription: SubscriptionRef,
): boolean {
  return subscriptions.some(
    ({ database, name }) => database === subscription.database && name === subscription.name,
  );
}

/**
 * Returns the cluster state's `restorePause` after the declarations have changed or a subscription was
 * resumed. A subscription that is dropped and declared again is a new one, and is not paused.
 */
export function updatedRestorePause(
  pause: RestorePause | undefined,
  declared: DeclaredSpec | undefined,
  resumed?: SubscriptionRef,
): { readonly restorePause?: RestorePause } {
  if (pause === undefined) return {};
  const [stillDeclared, justResumed] = [
    declaredSubscriptions(declared),
    resumed === undefined ? [] : [resumed],
  ];
  const stillPaused = pause.declared.filter(
    (subscription) =>
      includesSubscription(stillDeclared, subscription) && !includesSubscription(justResumed, subscription),
  );
  return { restorePause: { ...pause, declared: stillPaused } };
}

/**
 * Returns the declared subscriptions that must be neither enabled nor created. A cluster state may have been
 * stored without the pause of a restore. Then the subscriptions that have a pause origin in the data
 * (`withPauseOrigin`) are used instead.
 */
export function subscriptionsToKeepPaused(
  pause: RestorePause | undefined,
  withPauseOrigin: readonly SubscriptionRef[],
): readonly SubscriptionRef[] {
  return pause?.declared ?? withPauseOrigin;
}
