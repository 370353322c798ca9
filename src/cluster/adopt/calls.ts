import { hostCall, nothing, trusted } from "../host-call.ts";
import type { ExistingServer } from "./existing-server.ts";
import type { HostFacts, Needs } from "./host.ts";

/** A host's facts for the plan of a takeover. */
export const DESCRIBE_HOST = hostCall({
  method: "describe-host",
  deadlineMs: 20_000,
  request: trusted<Needs>,
  answer: trusted<HostFacts>,
});

/** Members of release 0.3.0 plan a takeover from this alone. */
export const DESCRIBE_EXISTING = hostCall({
  method: "describe-existing",
  deadlineMs: 8_000,
  request: nothing,
  answer: trusted<ExistingServer>,
});

/** Keeps a member's PostgreSQL from being started as before its takeover. The error says what stays open. */
export const CLOSE_FORMER_WAYS = hostCall({
  method: "close-former-ways",
  deadlineMs: 20_000,
  request: nothing,
  answer: trusted<object>,
});
