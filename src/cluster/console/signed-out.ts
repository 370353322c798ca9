/** A console session that was signed out before it expired. */
export interface SignedOutSession {
  readonly id: string;
  /** The id of the caller that the session belongs to. */
  readonly by: string;
  /** When the session expires, by the wall clock. From then on its tickets are refused anyway. */
  readonly endsAtMs: number;
}

export const SIGNED_OUT_MAX = 1_000;
/** The limit for each caller, so that one caller cannot fill the list. */
export const SIGNED_OUT_PER_CALLER_MAX = 100;

/**
 * Returns the list with the session added, or null if the list or the caller's share of it is full. Only
 * expired sessions are dropped, because any other session would become valid again.
 */
export function withSignedOut(
  list: readonly SignedOutSession[],
  session: SignedOutSession,
  wallMs: number,
): readonly SignedOutSession[] | null {
  const others = list.filter(({ id, endsAtMs }) => id !== session.id && wallMs < endsAtMs);
  const ofSameCaller = others.filter(({ by }) => by === session.by);
  return others.length >= SIGNED_OUT_MAX || ofSameCaller.length >= SIGNED_OUT_PER_CALLER_MAX
    ? null
    : [...others, session];
}
