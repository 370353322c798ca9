/** The warnings that the cluster state records, so that each begins and ends once (`roadmap/0021-notifications.md`). */

/** What tells one warning from another. */
export interface WarningKey {
  readonly code: string;
  readonly member: string | null;
  readonly about: string | null;
}

export interface BegunWarning extends WarningKey {
  readonly text: string;
  readonly hint: string;
  /** The names of the members that must be heard to know that it has ended. Null: whichever is primary. */
  readonly reporters: readonly string[] | null;
}

export interface OpenWarning extends Omit<BegunWarning, "hint"> {
  readonly begunAtMs: number;
}

/** For each code, so that a flood of one kind hides no other. Further ones begin when there is room. */
export const OPEN_PER_CODE_MAX = 20;

/** Equal for the same warning. */
export function keyOf({ code, member, about }: WarningKey): string {
  return JSON.stringify([code, member, about]);
}

/** Whether this one can begin beside those. */
export function mayBegin(open: readonly WarningKey[], warning: WarningKey): boolean {
  const alike = open.filter(({ code }) => code === warning.code);
  return alike.length < OPEN_PER_CODE_MAX && !alike.some((each) => keyOf(each) === keyOf(warning));
}
