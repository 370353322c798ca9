/** Lists and releases the ports on which the supervisor answers load balancers for this member. */
import type { Clock } from "../../base/clock.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import type { SupervisorRequest } from "../../supervisor/socket/protocol.ts";

/**
 * Asks the running supervisor on which ports it answers for this member.
 *
 * @returns an empty list if no supervisor answers, or if the supervisor's release shares no ports.
 */
export async function sharedPorts(socketPath: string, clock: Clock): Promise<readonly number[]> {
  return requestPorts(socketPath, clock, { kind: "list-shared-ports" });
}

/** Asks the supervisor to stop listening on the shared ports. */
export async function releaseSharedPorts(socketPath: string, clock: Clock): Promise<void> {
  await requestPorts(socketPath, clock, { kind: "share-health", place: null });
}

async function requestPorts(
  socketPath: string,
  clock: Clock,
  request: SupervisorRequest<"list-shared-ports" | "share-health">,
): Promise<readonly number[]> {
  const connected = await connectSupervisor({ socketPath, clock });
  if (!connected.ok) return [];
  const client = connected.value;
  try {
    const answer = await client.request(request);
    return answer.ok ? answer.sharedPorts : [];
  } catch {
    // The supervisor has exited, or hangs. If it still holds the ports, the process that fails to listen on
    // them reports that.
    return [];
  } finally {
    client.close();
  }
}
