import { hostCall, nothing, trusted } from "../host-call.ts";
import type { ReceiverTrial } from "./receivers.ts";

/** Sends a test notification to each receiver that the host names. A hook may take twenty seconds. */
export const TEST_RECEIVERS = hostCall({
  method: "test-receivers",
  deadlineMs: 23_000,
  request: nothing,
  answer: trusted<readonly ReceiverTrial[]>,
});
