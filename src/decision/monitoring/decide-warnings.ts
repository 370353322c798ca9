/** When a warning begins and ends: only after it has stood, or been gone, for a while. So a switchover or a restart wakes nobody. */
import {
  type BegunWarning,
  keyOf,
  mayBegin,
  type OpenWarning,
} from "../../cluster/monitoring/open-warnings.ts";

export const BEGINS_AFTER_MS = 10_000;
/** Longer: a member that has restarted needs some seconds to find its troubles again. */
export const ENDS_AFTER_MS = 20_000;
/** Of each kind in one command. The others follow at the next look. */
const AT_ONCE_MAX = 25;

export interface WarningsView {
  readonly open: readonly OpenWarning[];
  readonly found: readonly BegunWarning[];
  /** Whether this one would be found if it still stood. */
  readonly canTell: (warning: OpenWarning) => boolean;
  /** From the previous decision. */
  readonly differsSinceMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
}

export interface WarningsDecision {
  readonly begun: readonly BegunWarning[];
  readonly ended: readonly OpenWarning[];
  /** By key: since when each look has differed from the record. */
  readonly differsSinceMs: ReadonlyMap<string, number>;
}

/** Compares what is found with what is recorded. */
export function decideWarnings({ open, found, canTell, nowMs, ...view }: WarningsView): WarningsDecision {
  const differsSinceMs = new Map<string, number>();
  const lasts = (warning: BegunWarning | OpenWarning, forMs: number): boolean => {
    const sinceMs = view.differsSinceMs.get(keyOf(warning)) ?? nowMs;
    differsSinceMs.set(keyOf(warning), sinceMs);
    return nowMs - sinceMs >= forMs;
  };
  const standing = new Set(found.map(keyOf));
  const ended = open.filter(
    (each) => !standing.has(keyOf(each)) && canTell(each) && lasts(each, ENDS_AFTER_MS),
  );
  const begun: BegunWarning[] = [];
  for (const each of found)
    if (mayBegin([...open, ...begun], each) && lasts(each, BEGINS_AFTER_MS)) begun.push(each);
  const decided = { begun: begun.slice(0, AT_ONCE_MAX), ended: ended.slice(0, AT_ONCE_MAX) };
  // Once it is recorded, the time of its opposite starts anew.
  for (const each of [...decided.begun, ...decided.ended]) differsSinceMs.delete(keyOf(each));
  return { ...decided, differsSinceMs };
}
