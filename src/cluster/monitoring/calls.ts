/** The calls between hosts for test notifications and support bundles. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { ReceiverTestResult } from "./receivers.ts";
import { SUPPORT_FILES, type SupportFile } from "./support-files.ts";

/**
 * Sends a test notification to each receiver that the host has configured. The deadline allows for a hook,
 * which may take twenty seconds.
 */
export const TEST_RECEIVERS = hostCall({
  method: "test-receivers",
  deadlineMs: 23_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<readonly ReceiverTestResult[]>,
});

/** Fetches one file for a support bundle. Secrets are removed before the file leaves its host. */
export const SUPPORT_FILE = hostCall({
  method: "support-file",
  // This is longer than the called member waits for a disk or a program, so that the member can report which
  // one hangs.
  deadlineMs: 8_000,
  request: (sent) => {
    const fields = parseUnchecked<{ readonly name: unknown }>(sent);
    const name = SUPPORT_FILES.find((each) => each === fields.name);
    if (name === undefined) throw new Error("this release has no such file for a support bundle");
    return { name };
  },
  answer: parseUnchecked<SupportFile>,
});
