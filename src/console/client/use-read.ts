/** Reads that repeat while their screen is in sight. */
import { useComputed, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { ageMs, type Stamp, stamp, wallMs } from "./clock.ts";
import type { Answer, Failure, Parts, Route } from "./request.ts";
import { ask } from "./session.ts";

/** The latest answer, and whether it can still be believed. */
export interface Read<Value> {
  /** Null: there has been none. */
  readonly value: Value | null;
  /** When that answer was asked for. */
  readonly asked: Stamp | null;
  /** Why the latest request has no answer. */
  readonly failure: Failure | null;
  /** The next answer is overdue. */
  readonly isStale: boolean;
}

interface Rhythm {
  readonly everyMs: number;
  /** When it changes, the route is read again at once. */
  readonly version?: string | number;
  readonly deadlineMs?: number;
}

interface Kept<Value> extends Omit<Read<Value>, "isStale"> {
  /** The request that the value answers. */
  readonly target: string;
  /** From when on the value is stale. */
  readonly due: { readonly from: Stamp; readonly afterMs: number } | null;
}

/** How late an answer may be. */
const GRACE_MS = 2_500;
const RETRY_MS = 2_000;
const NOTHING = { value: null, asked: null, failure: null, due: null } as const;

/** One request at a time, and none while the tab is hidden. */
export function useRead<R extends Route>(
  route: R,
  parts: Parts<R>,
  { everyMs, version = "", deadlineMs }: Rhythm,
): Read<Answer<R>> {
  const target = JSON.stringify([route, parts]);
  const kept = useSignal<Kept<Answer<R>>>({ ...NOTHING, target });
  const isStale = useComputed(() => {
    const { due } = kept.value;
    // The clock is read so that this is computed again each second.
    return wallMs.value > 0 && due !== null && ageMs(due.from) > due.afterMs;
  });

  useEffect(() => {
    const stopped = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isAsking = false;
    const read = async () => {
      clearTimeout(timer);
      if (isAsking || document.hidden) return;
      isAsking = true;
      const asked = stamp();
      const answer = await ask(route, parts, deadlineMs === undefined ? {} : { deadlineMs });
      isAsking = false;
      if (stopped.signal.aborted) return;
      // A route that is slow today will be as slow the next time.
      const due = { from: asked, afterMs: everyMs + GRACE_MS + 2 * Math.min(ageMs(asked), everyMs) };
      const before = kept.peek().target === target ? kept.peek() : NOTHING;
      kept.value = answer.ok
        ? { target, value: answer.value, asked, failure: null, due }
        : { ...before, target, failure: answer.error };
      timer = setTimeout(() => void read(), answer.ok ? everyMs : Math.min(everyMs, RETRY_MS));
    };
    document.addEventListener("visibilitychange", () => void read(), { signal: stopped.signal });
    void read();
    return () => {
      stopped.abort();
      clearTimeout(timer);
    };
  }, [target, version, everyMs]);

  return kept.value.target === target
    ? { ...kept.value, isStale: isStale.value }
    : { ...NOTHING, isStale: false };
}
