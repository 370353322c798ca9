import type { Refusal } from "../failover/fencing-state.ts";
import type { SupervisorErrorCode } from "./protocol.ts";

/** Why a request is refused. It becomes the answer. */
export class RequestRefused extends Error {
  override readonly name = "RequestRefused";
  readonly code: SupervisorErrorCode;
  constructor(code: SupervisorErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** @throws {RequestRefused} if there is a refusal. */
export function refuseIf(refusal: Refusal | null): void {
  if (refusal !== null) throw new RequestRefused(refusal.code, refusal.message);
}

/** The refusal for a reason without a code of its own. */
export function unavailable(why: string): RequestRefused {
  return new RequestRefused("unavailable", why);
}

/** PostgreSQL does not run. */
export function notRunning(): RequestRefused {
  return new RequestRefused("not-running", "PostgreSQL is not running");
}

/** @throws {RequestRefused} if a newer member process has spoken since. */
export function refuseSuperseded(isCurrentMember: () => boolean): void {
  if (isCurrentMember()) return;
  throw unavailable("the guacamole process that requested this has exited");
}
