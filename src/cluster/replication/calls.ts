import { hostCall, nothing, trusted } from "../host-call.ts";
import type { ReplicationReport } from "./logical-replication.ts";

/** What logical replication does on the primary. */
export const REPLICATION_REPORT = hostCall({
  method: "replication-report",
  deadlineMs: 8_000,
  request: nothing,
  answer: trusted<ReplicationReport>,
});
