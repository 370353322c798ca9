/** The calls between hosts that concern logical replication and the warming of standbys' caches. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { HotFileRange } from "./hot-blocks.ts";
import type { ReplicationReport } from "./logical-replication.ts";
import type { ObservedLogicalSlots } from "./logical-slots.ts";
import type { PublicationChanges, PublicationEffects } from "./replica-identity.ts";

/**
 * Asks the primary's member what effects the given changes of publications would have. The request is keyed
 * by database.
 */
export const PREDICT_PUBLICATION_EFFECTS = hostCall({
  method: "foresee-publications",
  deadlineMs: 8_000,
  request: parseUnchecked<Readonly<Record<string, PublicationChanges>>>,
  answer: parseUnchecked<readonly PublicationEffects[]>,
});

/** Asks a member for the present state of the logical slots on its PostgreSQL. */
export const LOGICAL_SLOTS = hostCall({
  method: "logical-slots",
  deadlineMs: 3_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<ObservedLogicalSlots>,
});

/** Asks the primary's member for its databases and the state of their subscriptions. */
export const REPLICATION_REPORT = hostCall({
  method: "replication-report",
  deadlineMs: 8_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<ReplicationReport>,
});

/** Asks the primary's member for one batch of its list of hot blocks, starting at the index `from`. */
export const HOT_BLOCKS = hostCall({
  method: "hot-blocks",
  deadlineMs: 8_000,
  request: parseUnchecked<{ readonly from: number }>,
  answer: parseUnchecked<readonly HotFileRange[]>,
});
