import { Stillness } from "./stillness.ts";

interface Limits {
  readonly signal?: AbortSignal | undefined;
  /** Never for work that grows with the database: that gets its job's `signal`, or `stillMs`. */
  readonly deadlineMs?: number;
  /** For so long none of the program's processes has computed, read or written. */
  readonly stillMs?: number;
}

/** What ends a program that does not end by itself: one of these at least. */
export type Limit = Limits &
  ({ readonly signal: AbortSignal } | { readonly deadlineMs: number } | { readonly stillMs: number });

export interface ReachedLimit {
  readonly isSignal: boolean;
  /** They follow the program's name. */
  readonly words: string;
}

/** A killed program is gone sooner, unless it hangs on a disk, or a child that has left its group keeps its pipes. */
const KILLED_MS_MAX = 1_000;
/** Within `stillMs`. */
const LOOKS = 4;

export function overdue(deadlineMs: number): ReachedLimit {
  return { isSignal: false, words: `took longer than ${deadlineMs / 1_000} s and was stopped` };
}

/** Calls `kill` at the first limit that is reached. After `givenUp`, which only a time limit brings, nobody should wait for the process group any longer. */
export function watchLimit({ signal, deadlineMs, stillMs }: Limit, group: number, kill: () => void) {
  const { promise: givenUp, resolve: giveUp } = Promise.withResolvers<void>();
  const timers: Timer[] = [];
  const watch = {
    reached: undefined as ReachedLimit | undefined,
    givenUp,
    [Symbol.dispose](): void {
      signal?.removeEventListener("abort", cancel);
      for (const timer of timers) clearTimeout(timer);
    },
  };
  const reach = (limit: ReachedLimit): void => {
    if (!limit.isSignal) timers.push(setTimeout(giveUp, KILLED_MS_MAX));
    if (watch.reached !== undefined) return;
    watch.reached = limit;
    kill();
  };
  const cancel = () => reach({ isSignal: true, words: "was cancelled" });
  signal?.addEventListener("abort", cancel);
  if (deadlineMs !== undefined) timers.push(setTimeout(() => reach(overdue(deadlineMs)), deadlineMs));
  if (stillMs !== undefined) {
    // A process that was suspended has not watched, so only its looks count as time.
    const lookMs = Math.ceil(stillMs / LOOKS);
    let watchedMs = 0;
    const stillness = new Stillness(group, watchedMs, lookMs);
    const look = (): void => {
      watchedMs += lookMs;
      if (stillness.stillMs(watchedMs, "count") >= stillMs)
        reach({ isSignal: false, words: `stood still for ${stillMs / 1_000} s and was stopped` });
    };
    timers.push(setInterval(look, lookMs));
  }
  return watch;
}
