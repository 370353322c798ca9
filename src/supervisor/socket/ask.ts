import type { MessageKind } from "./messages.ts";
import type { RequestOfKind, SuccessResponse, SupervisorResponse } from "./protocol.ts";
import { RequestRefused } from "./refused.ts";

/** Anything through which requests can be sent to the supervisor. */
export interface SupervisorRequester {
  /**
   * Resolves with the answer or the refusal. Rejects if the supervisor cannot be reached, or if the message's
   * deadline passes. The request may still be carried out in that case, so check its effect before you repeat
   * it.
   */
  request<Kind extends MessageKind>(request: RequestOfKind<Kind>): Promise<SupervisorResponse<Kind>>;
}

/**
 * Sends a request to the supervisor, and returns the answer.
 * @throws {RequestRefused} if the supervisor refuses. After any other error, the outcome is unknown.
 */
export async function ask<Kind extends MessageKind>(
  supervisor: SupervisorRequester,
  request: RequestOfKind<Kind>,
): Promise<SuccessResponse<Kind>> {
  const response = await supervisor.request<Kind>(request);
  if (!response.ok) throw new RequestRefused(response.code, response.message);
  return response;
}
