/**
 * The open warnings, which the cluster state records so that each warning begins and ends only once
 * (`roadmap/0021-notifications.md`).
 */

/** The fields that identify a warning. Its text is not among them. */
export interface WarningKey {
  readonly code: string;
  readonly member: string | null;
  /** What the warning is about, such as a disk or a slot, where its code and member do not identify it. */
  readonly about: string | null;
}

export interface BegunWarning extends WarningKey {
  readonly text: string;
  readonly hint: string;
  /**
   * The names of the members whose current status is needed to know that the warning has ended. Null stands
   * for whichever member is the primary.
   */
  readonly reporters: readonly string[] | null;
}

export interface OpenWarning extends Omit<BegunWarning, "hint"> {
  readonly begunAtMs: number;
}

/**
 * The limit on open warnings for each code, so that a flood of one kind hides no other kind. Further warnings
 * begin when earlier ones have ended.
 */
export const OPEN_WARNINGS_PER_CODE_MAX = 20;

/** Returns a string that is equal for two occurrences of the same warning. */
export function warningKeyOf({ code, member, about }: WarningKey): string {
  return JSON.stringify([code, member, about]);
}

/** Checks whether `warning` can be added to `open`: it is not open yet, and its code is below the limit. */
export function mayOpenWarning(open: readonly WarningKey[], warning: WarningKey): boolean {
  const withSameCode = open.filter(({ code }) => code === warning.code);
  return (
    withSameCode.length < OPEN_WARNINGS_PER_CODE_MAX &&
    !withSameCode.some((each) => warningKeyOf(each) === warningKeyOf(warning))
  );
}
