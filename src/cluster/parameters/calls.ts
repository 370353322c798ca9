/** The calls with which one member asks another about its hardware and its PostgreSQL parameters. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { MachineFacts } from "./machine-facts.ts";
import type { Parameters } from "./parameters.ts";
import type { ParameterTestResult, ServerSettings } from "./server-settings.ts";

/** Asks a member for the hardware of its host. */
export const DESCRIBE_MACHINE = hostCall({
  method: "describe-machine",
  deadlineMs: 5_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<MachineFacts>,
});

/**
 * Asks what a member's PostgreSQL reports about the parameters in `names`, or about all parameters if `names`
 * is null.
 */
export const READ_SETTINGS = hostCall({
  method: "read-settings",
  // The call needs a new login to PostgreSQL, so the deadline outlasts a stall that is too short to cause a
  // failover. The API's client waits longer.
  deadlineMs: 8_000,
  request: (sent): { readonly names: readonly string[] | null } => {
    const { names } = parseUnchecked<{ readonly names: unknown }>(sent);
    return { names: Array.isArray(names) ? names.map(String) : null };
  },
  answer: parseUnchecked<ServerSettings>,
});

/**
 * Asks whether a member's PostgreSQL would start with these parameters, and what its libraries then report
 * about the parameters in `names`.
 */
export const TRY_PARAMETERS = hostCall({
  method: "try-parameters",
  // The deadline is longer than the test may take, including an `initdb` on a host without data. It is
  // shorter than the time that the API's client waits.
  deadlineMs: 25_000,
  request: parseUnchecked<{
    readonly parameters: Parameters;
    readonly major?: number;
    readonly names?: readonly string[];
  }>,
  answer: parseUnchecked<ParameterTestResult>,
});
