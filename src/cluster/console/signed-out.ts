/** A session of the console that was signed out before its end. */
export interface SignedOut {
  readonly id: string;
  /** The caller behind it. */
  readonly by: string;
  /** By the wall clock. From then on its tickets are refused anyway. */
  readonly endsAtMs: number;
}

export const SIGNED_OUT_MAX = 1_000;
/** So that one caller cannot fill the list. */
export const SIGNED_OUT_PER_CALLER_MAX = 100;

/** The list with one more session. Only those that have ended make room: any other would work again. Null: it is full. */
export function withSignedOut(
  list: readonly SignedOut[],
  session: SignedOut,
  wallMs: number,
): readonly SignedOut[] | null {
  const others = list.filter(({ id, endsAtMs }) => id !== session.id && wallMs < endsAtMs);
  const own = others.filter(({ by }) => by === session.by);
  return others.length >= SIGNED_OUT_MAX || own.length >= SIGNED_OUT_PER_CALLER_MAX
    ? null
    : [...others, session];
}
