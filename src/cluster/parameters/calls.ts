import { hostCall, nothing, trusted } from "../host-call.ts";
import type { MachineFacts } from "./machine-facts.ts";
import type { Parameters } from "./parameters.ts";
import type { ServerSettings, TriedParameters } from "./server-settings.ts";

/** The hardware of a member's host. */
export const DESCRIBE_MACHINE = hostCall({
  method: "describe-machine",
  deadlineMs: 5_000,
  request: nothing,
  answer: trusted<MachineFacts>,
});

/** What a member's server reports about these parameters; null: about all. */
export const READ_SETTINGS = hostCall({
  method: "read-settings",
  // It takes a new login, which outlasts a pause that causes no failover. The API's client waits longer.
  deadlineMs: 8_000,
  request: (sent): { readonly names: readonly string[] | null } => {
    const { names } = trusted<{ readonly names: unknown }>(sent);
    return { names: Array.isArray(names) ? names.map(String) : null };
  },
  answer: trusted<ServerSettings>,
});

/** Whether a member's PostgreSQL would start with these parameters, and what its libraries then say of `names`. */
export const TRY_PARAMETERS = hostCall({
  method: "try-parameters",
  // Longer than a trial may take, with an initdb on an empty host; shorter than the API's client waits.
  deadlineMs: 25_000,
  request: trusted<{
    readonly parameters: Parameters;
    readonly major?: number;
    readonly names?: readonly string[];
  }>,
  answer: trusted<TriedParameters>,
});
