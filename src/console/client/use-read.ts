/** A hook that polls a route of the API while its component is shown and the tab is visible. */
import { useComputed, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { ageMs, type Timestamp, timestampNow, wallMs } from "./clock.ts";
import type { Answer, RequestFailure, Route, RouteArguments } from "./request.ts";
import { requestInSession } from "./session.ts";

/** The latest answer of a polled route, and whether it is still current. */
export interface PolledAnswer<Value> {
  /** The latest successful answer, or null if there has been none. */
  readonly value: Value | null;
  /** When the request for `value` was sent. */
  readonly asked: Timestamp | null;
  /** Why the latest request has failed, or null if it has not. */
  readonly failure: RequestFailure | null;
  /** Whether the next answer is overdue. */
  readonly isStale: boolean;
}

interface PollOptions {
  readonly everyMs: number;
  /** When this value changes, the route is read again immediately. */
  readonly version?: string | number;
  /** Drops the answer when `version` changes, because it predicts from a state that has passed. */
  readonly isPrediction?: true;
  readonly deadlineMs?: number;
}

interface CachedAnswer<Value> extends Omit<PolledAnswer<Value>, "isStale"> {
  /** The route and the parameters that `value` belongs to, and the version of a prediction, as JSON. */
  readonly target: string;
  /** The value becomes stale `afterMs` after `from`. */
  readonly due: { readonly from: Timestamp; readonly afterMs: number } | null;
}

/** How late an answer may be before the previous value is stale. */
const STALE_GRACE_MS = 2_500;
const RETRY_MS = 2_000;
const EMPTY_READ = { value: null, asked: null, failure: null, due: null } as const;

/** Polls a route. Only one request is in flight at a time, and none is sent while the tab is hidden. */
export function usePolledRoute<R extends Route>(
  route: R,
  parts: RouteArguments<R>,
  { everyMs, version = "", isPrediction, deadlineMs }: PollOptions,
): PolledAnswer<Answer<R>> {
  const target = JSON.stringify([route, parts, isPrediction && version]);
  const cached = useSignal<CachedAnswer<Answer<R>>>({ ...EMPTY_READ, target });
  const isStale = useComputed(() => {
    const { due } = cached.value;
    // The clock signal is read only so that this value is recomputed each second.
    return wallMs.value > 0 && due !== null && ageMs(due.from) > due.afterMs;
  });

  useEffect(() => {
    const stopped = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isInFlight = false;
    const read = async () => {
      clearTimeout(timer);
      if (isInFlight || document.hidden) return;
      isInFlight = true;
      const asked = timestampNow();
      const answer = await requestInSession(route, parts, deadlineMs === undefined ? {} : { deadlineMs });
      isInFlight = false;
      if (stopped.signal.aborted) return;
      // The allowance includes this request's duration, because a slow route will probably be slow the next
      // time too.
      const due = { from: asked, afterMs: everyMs + STALE_GRACE_MS + 2 * Math.min(ageMs(asked), everyMs) };
      const previous = cached.peek().target === target ? cached.peek() : EMPTY_READ;
      cached.value = answer.ok
        ? { target, value: answer.value, asked, failure: null, due }
        : { ...previous, target, failure: answer.error };
      timer = setTimeout(() => void read(), answer.ok ? everyMs : Math.min(everyMs, RETRY_MS));
    };
    document.addEventListener("visibilitychange", () => void read(), { signal: stopped.signal });
    void read();
    return () => {
      stopped.abort();
      clearTimeout(timer);
    };
  }, [target, version, everyMs]);

  return cached.value.target === target
    ? { ...cached.value, isStale: isStale.value }
    : { ...EMPTY_READ, isStale: false };
}
