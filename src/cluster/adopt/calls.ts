/** The calls between hosts that an adoption uses. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { ExistingServer } from "./existing-server.ts";
import { type HostFacts, type HostQuestion, READING_WAIT_MS_MAX } from "./host.ts";

/** Asks a host for the facts from which an adoption is planned. */
export const DESCRIBE_HOST = hostCall({
  method: "describe-host",
  deadlineMs: READING_WAIT_MS_MAX + 10_000,
  request: parseUnchecked<HostQuestion>,
  answer: parseUnchecked<HostFacts>,
});

/**
 * Asks a host only about its running PostgreSQL. Members of release 0.3.0 plan an adoption from this answer
 * alone.
 */
export const DESCRIBE_EXISTING = hostCall({
  method: "describe-existing",
  deadlineMs: 8_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<ExistingServer>,
});

/**
 * Disables the methods by which a member's PostgreSQL was started before its adoption. The error names the
 * methods that still work.
 */
export const DISABLE_FORMER_STARTS = hostCall({
  method: "close-former-ways",
  deadlineMs: 20_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<object>,
});
