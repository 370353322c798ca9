/**
 * A publisher goes on where its slot is, whatever a restored subscriber asks for: the changes in between never arrive. So after a restore
 * subscriptions are paused until an operator decides (`roadmap/0019-logical-replication.md`).
 */
import type { Epoch } from "../../base/ids.ts";
import type { DeclaredSpec } from "../roles/declared.ts";

/** Names a subscription. */
export interface SubscriptionPlace {
  readonly database: string;
  readonly name: string;
}

/** What the latest restore has paused. */
export interface RestorePause {
  /** It began with the restored data. */
  readonly epoch: Epoch;
  /** Tells it from a pause in an epoch of the same number, of another cluster that has had this data. */
  readonly atMs: number;
  /** Absent: a restore. */
  readonly reason?: "major-upgrade" | "major-rollback" | "accepted-loss";
  /** Those that were declared then, and that nobody has resumed or dropped. All others are known by a mark in the data. */
  readonly declared: readonly SubscriptionPlace[];
  /** Logical slots that are dropped with it: their consumers may be ahead of this data. Absent: none. */
  readonly slots?: readonly string[];
  /** Of the earlier pause that named the slots: data in which that or a later one was carried out keeps them. Absent: this one did. */
  readonly slotsSinceMs?: number;
}

/** Of the replication origin which says that a pause was carried out in this data. */
export const DONE_PREFIX = "guacamole_restored_";

/** What a server shows of that. */
export interface PauseSeen {
  /** The origin's name. Absent: there is none, or that is not known. */
  readonly pauseDone?: string;
}

/** The name of that origin. */
export function doneMarkOf({ epoch, atMs }: RestorePause): string {
  return `${DONE_PREFIX}${epoch}_${atMs}`;
}

/** For data that may lack changes which its publishers count as delivered. */
export function beginPause(declared: DeclaredSpec | undefined, epoch: Epoch, atMs: number): RestorePause {
  return { epoch, atMs, declared: declaredSubscriptions(declared) };
}

/** The subscriptions that are to exist. */
export function declaredSubscriptions(declared: DeclaredSpec | undefined): readonly SubscriptionPlace[] {
  return Object.entries(declared?.databases ?? {}).flatMap(([database, { subscriptions = {} }]) =>
    Object.entries(subscriptions).flatMap(([name, spec]) => (spec === null ? [] : [{ database, name }])),
  );
}

/** Whether the list names this subscription. */
export function isAmong(places: readonly SubscriptionPlace[], place: SubscriptionPlace): boolean {
  return places.some(({ database, name }) => database === place.database && name === place.name);
}

/** The part of the state after a change of the declaration. A subscription that is dropped and declared again is a new one. */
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
 * The declared subscriptions that are neither enabled nor created. Below feature level 6 the cluster state knows of no restore, and the marks
 * in the data decide.
 */
export function heldSubscriptions(
  pause: RestorePause | undefined,
  marked: readonly SubscriptionPlace[],
): readonly SubscriptionPlace[] {
  return pause?.declared ?? marked;
}
