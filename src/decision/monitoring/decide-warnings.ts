/**
 * Decides when a warning begins and ends. It begins only after its condition has lasted for a while, and ends
 * only after the condition has been gone for a while. So a switchover or a restart wakes nobody.
 */
import {
  type BegunWarning,
  keyOf,
  mayBegin,
  type OpenWarning,
} from "../../cluster/monitoring/open-warnings.ts";

export const BEGINS_AFTER_MS = 10_000;
/**
 * This is longer than `BEGINS_AFTER_MS`, because a member that has restarted needs some seconds to detect its
 * problems again.
 */
export const ENDS_AFTER_MS = 20_000;
/**
 * The limit on begun warnings, and on ended warnings, in one command. The others follow at the next check.
 */
const AT_ONCE_MAX = 25;

export interface WarningsView {
  /** The warnings that are recorded as open. */
  readonly open: readonly OpenWarning[];
  /** The warnings whose conditions hold at this check. */
  readonly found: readonly BegunWarning[];
  /** Checks whether an open warning would be among `found` if its condition still held. */
  readonly canTell: (warning: OpenWarning) => boolean;
  /** The `differsSinceMs` of the previous decision. */
  readonly differsSinceMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
}

export interface WarningsDecision {
  readonly begun: readonly BegunWarning[];
  readonly ended: readonly OpenWarning[];
  /**
   * For each warning's key, the time since which every check has differed from the cluster state's record.
   */
  readonly differsSinceMs: ReadonlyMap<string, number>;
}

/**
 * Compares the warnings that are found now with the recorded ones, and returns the differences that have
 * lasted long enough.
 */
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
  // Once a change is recorded, the timer for the opposite change starts from zero.
  for (const each of [...decided.begun, ...decided.ended]) differsSinceMs.delete(keyOf(each));
  return { ...decided, differsSinceMs };
}
