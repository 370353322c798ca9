import { hostCall, nothing, trusted } from "../host-call.ts";
import type { ReceiverTrial } from "./receivers.ts";
import { SUPPORT_FILES, type SupportFile } from "./support-files.ts";

/** Sends a test notification to each receiver that the host names. A hook may take twenty seconds. */
export const TEST_RECEIVERS = hostCall({
  method: "test-receivers",
  deadlineMs: 23_000,
  request: nothing,
  answer: trusted<readonly ReceiverTrial[]>,
});

/** One file for a support bundle. Secrets are taken out before it leaves its host. */
export const SUPPORT_FILE = hostCall({
  method: "support-file",
  // Longer than the member waits for a disk or a program, so that it can say which one hangs.
  deadlineMs: 8_000,
  request: (sent) => {
    const asked = trusted<{ readonly name: unknown }>(sent);
    const name = SUPPORT_FILES.find((each) => each === asked.name);
    if (name === undefined) throw new Error("this release has no such file for a support bundle");
    return { name };
  },
  answer: trusted<SupportFile>,
});
