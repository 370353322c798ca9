import type { SupervisorRequester } from "../../src/supervisor/socket/ask.ts";
import type { SupervisorRequest, SupervisorResponse } from "../../src/supervisor/socket/protocol.ts";

/** The `request` of a stand-in for the supervisor. The test sees to it that each answer fits its request. */
export function answering(
  respond: (request: SupervisorRequest) => Promise<SupervisorResponse>,
): SupervisorRequester["request"] {
  return respond as SupervisorRequester["request"];
}
