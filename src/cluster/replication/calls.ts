import { hostCall, nothing, trusted } from "../host-call.ts";
import type { HotPart } from "./hot-blocks.ts";
import type { ReplicationReport } from "./logical-replication.ts";
import type { SeenLogicalSlots } from "./logical-slots.ts";
import type { PublicationChanges, PublicationEffects } from "./replica-identity.ts";

/** What changes of publications, by database, would do on the primary. */
export const FORESEE_PUBLICATIONS = hostCall({
  method: "foresee-publications",
  deadlineMs: 8_000,
  request: trusted<Readonly<Record<string, PublicationChanges>>>,
  answer: trusted<readonly PublicationEffects[]>,
});

/** The logical slots on a member's PostgreSQL, as they are now. */
export const LOGICAL_SLOTS = hostCall({
  method: "logical-slots",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<SeenLogicalSlots>,
});

/** What logical replication does on the primary. */
export const REPLICATION_REPORT = hostCall({
  method: "replication-report",
  deadlineMs: 8_000,
  request: nothing,
  answer: trusted<ReplicationReport>,
});

/** One batch of the primary's list of hot blocks, from this index on. */
export const HOT_BLOCKS = hostCall({
  method: "hot-blocks",
  deadlineMs: 8_000,
  request: trusted<{ readonly from: number }>,
  answer: trusted<readonly HotPart[]>,
});
