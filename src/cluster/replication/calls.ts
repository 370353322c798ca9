/** The calls between hosts that concern logical replication and the warming of standbys' caches. */
import { hostCall, nothing, trusted } from "../host-call.ts";
import type { HotPart } from "./hot-blocks.ts";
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
  request: trusted<Readonly<Record<string, PublicationChanges>>>,
  answer: trusted<readonly PublicationEffects[]>,
});

/** Asks a member for the present state of the logical slots on its PostgreSQL. */
export const LOGICAL_SLOTS = hostCall({
  method: "logical-slots",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<ObservedLogicalSlots>,
});

/** Asks the primary's member for its databases and the state of their subscriptions. */
export const REPLICATION_REPORT = hostCall({
  method: "replication-report",
  deadlineMs: 8_000,
  request: nothing,
  answer: trusted<ReplicationReport>,
});

/** Asks the primary's member for one batch of its list of hot blocks, starting at the index `from`. */
export const HOT_BLOCKS = hostCall({
  method: "hot-blocks",
  deadlineMs: 8_000,
  request: trusted<{ readonly from: number }>,
  answer: trusted<readonly HotPart[]>,
});
