/**
 * Decides when a warning begins and ends. It begins only after its condition has lasted for a while, and ends
 * only after the condition has been gone for a while. So a switchover or a restart wakes nobody.
 */
import {
  type BegunWarning,
  mayOpenWarning,
  type OpenWarning,
  warningKeyOf,
} from "../../cluster/monitoring/open-warnings.ts";

export const WARNING_BEGINS_AFTER_MS = 10_000;
/**
 * How long a warning's condition must be gone before the warning ends. It is longer than
 * `WARNING_BEGINS_AFTER_MS`, because a member that has restarted needs some seconds to detect its problems
 * again.
 */
export const WARNING_ENDS_AFTER_MS = 20_000;
/**
 * The limit on begun warnings, and on ended warnings, in one command. The others follow at the next check.
 */
const CHANGES_PER_COMMAND_MAX = 25;

export interface WarningsView {
  /** The warnings that are recorded as open. */
  readonly open: readonly OpenWarning[];
  /** The warnings whose conditions hold at this check. */
  readonly found: readonly BegunWarning[];
  /** Checks whether an open warning would be among `found` if its condition still held. */
  readonly isObservable: (warning: OpenWarning) => boolean;
  /**
   * Since when each warning has been waiting to begin or to end, by `warningKeyOf`, as the previous decision
   * returned it.
   */
  readonly differsSinceMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
}

export interface WarningsDecision {
  readonly begun: readonly BegunWarning[];
  readonly ended: readonly OpenWarning[];
  /**
   * For each warning (by `warningKeyOf`) that is found but not recorded as open, or recorded but not found,
   * the time since which every check has seen that difference.
   */
  readonly differsSinceMs: ReadonlyMap<string, number>;
}

/**
 * Compares the warnings that are found now with the recorded ones, and returns the differences that have
 * lasted long enough.
 */
export function decideWarnings({
  open,
  found,
  isObservable,
  nowMs,
  ...view
}: WarningsView): WarningsDecision {
  const differsSinceMs = new Map<string, number>();
  const hasDifferedFor = (warning: BegunWarning | OpenWarning, forMs: number): boolean => {
    const sinceMs = view.differsSinceMs.get(warningKeyOf(warning)) ?? nowMs;
    differsSinceMs.set(warningKeyOf(warning), sinceMs);
    return nowMs - sinceMs >= forMs;
  };
  const foundKeys = new Set(found.map(warningKeyOf));
  const ended = open.filter(
    (each) =>
      !foundKeys.has(warningKeyOf(each)) && isObservable(each) && hasDifferedFor(each, WARNING_ENDS_AFTER_MS),
  );
  const begun: BegunWarning[] = [];
  for (const each of found)
    if (mayOpenWarning([...open, ...begun], each) && hasDifferedFor(each, WARNING_BEGINS_AFTER_MS))
      begun.push(each);
  const changes = {
    begun: begun.slice(0, CHANGES_PER_COMMAND_MAX),
    ended: ended.slice(0, CHANGES_PER_COMMAND_MAX),
  };
  // Once a change is recorded, the timer for the opposite change starts from zero.
  for (const each of [...changes.begun, ...changes.ended]) differsSinceMs.delete(warningKeyOf(each));
  return { ...changes, differsSinceMs };
}
