/** The endpoints that list long-running operations, and that list or stream events. */
import { t } from "elysia";
import type { Clock } from "../../base/clock.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { operationById } from "../../cluster/history/operations.ts";
import { describeOperation, showOperation } from "../http/describe-operation.ts";
import { type Call, read } from "../http/endpoint.ts";
import { OperationSchema } from "../http/operation-document.ts";
import { invalidInput } from "../http/problem.ts";
import { requireConsensus } from "../http/read-snapshot.ts";
import { describeEvent } from "./describe-event.ts";
import { type EventPageDocument, EventPageSchema } from "./event-documents.ts";
import { isVisibleToViewers, readMatchingEvents } from "./event-pages.ts";

const EVENTS_PER_PAGE_MAX = 1000;
/** After this time without an event, the stream sends a comment line, so that proxies keep it open. */
const KEEP_ALIVE_MS = 15_000;

export const historyRoutes = [
  read("GET /v1/operations", {
    scope: "viewer",
    group: "operations",
    summary: "List long-running operations, newest first",
    answers: { 200: t.Array(OperationSchema) },
    show: ({ snapshot, state }) =>
      state.operations.toReversed().map((each) => describeOperation(snapshot, each)),
  }),
  read("GET /v1/operations/:id", {
    scope: "viewer",
    group: "operations",
    summary: "Show an operation: phase, progress and log",
    params: { id: t.String() },
    answers: { 200: OperationSchema },
    isPending: ({ state, params }) => operationById(state, params.id)?.status === "running",
    show: ({ snapshot, params }) => showOperation(snapshot, params.id),
  }),
  read("GET /v1/events", {
    scope: "viewer",
    group: "operations",
    summary: "List events, oldest first",
    description:
      "With `Accept: text/event-stream` new events follow as Server-Sent Events, as long as the caller's token or certificate is valid.",
    query: {
      after: t.Optional(t.Integer({ minimum: 0, default: 0, description: "Only events after this id" })),
      limit: t.Optional(t.Integer({ minimum: 1, maximum: EVENTS_PER_PAGE_MAX, default: 100 })),
    },
    headers: { "last-event-id": t.Optional(t.String({ description: "Resume a stream after this event" })) },
    answers: { 200: EventPageSchema },
    produces: "text/event-stream",
    async show({ ports, query, request, isStillAuthorized }) {
      const consensus = requireConsensus(ports);
      const after = Number(request.headers.get("last-event-id") ?? query.after ?? 0);
      if (!Number.isSafeInteger(after) || after < 0) {
        throw invalidInput("The header Last-Event-ID must be the id of an event, which is a whole number.");
      }
      if ((request.headers.get("accept") ?? "").includes("text/event-stream")) {
        return new Response(streamEvents(consensus, ports.clock, after, isStillAuthorized), {
          headers: { "content-type": "text/event-stream", "x-accel-buffering": "no" },
        });
      }
      const { events, next } = await readMatchingEvents(
        consensus,
        after,
        query.limit ?? 100,
        isVisibleToViewers,
      );
      return Response.json({ events: events.map(describeEvent), next } satisfies EventPageDocument);
    },
  }),
];

/**
 * Streams the events after the id `after` as Server-Sent Events, until the client disconnects or loses its
 * access. A client that then reconnects is refused with the reason.
 */
function streamEvents(
  consensus: Consensus,
  clock: Clock,
  after: number,
  isStillAuthorized: Call["isStillAuthorized"],
): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder();
  const stopped = new AbortController();
  let lastEventId = after;
  let hasSentRetryHint = false;
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      if (!hasSentRetryHint) {
        hasSentRetryHint = true;
        controller.enqueue(encoder.encode("retry: 1000\n\n"));
        return;
      }
      while (!stopped.signal.aborted) {
        // The subscription starts before the read, so that an event that is stored in between is not missed.
        const nextApplied = awaitApplied(consensus, stopped.signal);
        const events = await consensus.readEvents(lastEventId, EVENTS_PER_PAGE_MAX);
        // The check follows the read, so that no event is sent that was stored after a revocation.
        if (!(await isStillAuthorized())) {
          nextApplied.cancel();
          if (!stopped.signal.aborted) controller.close();
          return;
        }
        const newest = events.at(-1);
        if (newest !== undefined) {
          nextApplied.cancel();
          lastEventId = newest.id;
          const shown = events.filter(isVisibleToViewers);
          if (shown.length === 0) continue;
          if (!stopped.signal.aborted)
            controller.enqueue(encoder.encode(shown.map(describeEvent).map(formatEvent).join("")));
          return;
        }
        const wakeReason = await raceKeepAlive(nextApplied.promise, clock, stopped.signal);
        nextApplied.cancel();
        if (wakeReason === "keep-alive" && !stopped.signal.aborted) {
          controller.enqueue(encoder.encode(": keep-alive\n\n"));
          return;
        }
      }
    },
    cancel() {
      stopped.abort();
    },
  });
}

function formatEvent(event: ReturnType<typeof describeEvent>): string {
  return `id: ${event.id}\nevent: ${event.name}\ndata: ${JSON.stringify(event)}\n\n`;
}

/** Returns a promise that resolves when another Raft log entry has been applied, or when the stream ends. */
function awaitApplied(
  consensus: Consensus,
  signal: AbortSignal,
): { promise: Promise<void>; cancel: () => void } {
  const { promise, resolve } = Promise.withResolvers<void>();
  const appliedBefore = consensus.appliedIndex;
  const unsubscribe = consensus.onChange(() => {
    if (consensus.appliedIndex !== appliedBefore) resolve();
  });
  const onAbort = () => resolve();
  signal.addEventListener("abort", onAbort);
  return {
    promise,
    cancel: () => {
      unsubscribe();
      signal.removeEventListener("abort", onAbort);
      resolve();
    },
  };
}

async function raceKeepAlive(
  nextApplied: Promise<void>,
  clock: Clock,
  signal: AbortSignal,
): Promise<"change" | "keep-alive"> {
  const timer = new AbortController();
  const sleep = clock.sleep(KEEP_ALIVE_MS, AbortSignal.any([timer.signal, signal])).then(
    () => "keep-alive" as const,
    // The sleep rejects only if it was aborted, because the race is decided or the stream has ended.
    () => "change" as const,
  );
  const wakeReason = await Promise.race([nextApplied.then(() => "change" as const), sleep]);
  timer.abort();
  return wakeReason;
}
