import type { Refusal } from "../safety/fencing-state.ts";
import type { SupervisorErrorCode } from "./protocol.ts";

/** The error with which a handler refuses a request. Its code and its message become the response. */
export class RequestRefused extends Error {
  override readonly name = "RequestRefused";
  readonly code: SupervisorErrorCode;
  constructor(code: SupervisorErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Refuses the request unless `refusal` is null. @throws {RequestRefused} if there is a refusal. */
export function refuseIf(refusal: Refusal | null): void {
  if (refusal !== null) throw new RequestRefused(refusal.code, refusal.message);
}

/** Creates the refusal for a reason that has no code of its own. */
export function unavailable(why: string): RequestRefused {
  return new RequestRefused("unavailable", why);
}

/** Creates the refusal for a request that needs a running PostgreSQL. */
export function notRunning(): RequestRefused {
  return new RequestRefused("not-running", "PostgreSQL is not running");
}

/**
 * Refuses a request from a member process that has been replaced.
 * @throws {RequestRefused} if a newer member process has connected since.
 */
export function refuseSuperseded(isCurrentMember: () => boolean): void {
  if (isCurrentMember()) return;
  throw unavailable("the guacamole process that requested this has exited");
}
