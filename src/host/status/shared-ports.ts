/** The ports on which the supervisor answers load balancers for this member. */
import type { Clock } from "../../base/clock.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import type { SupervisorRequest } from "../../supervisor/socket/protocol.ts";

/**
 * Asks the supervisor that runs, if one does, on which ports it answers for this member.
 *
 * @returns none where nobody answers, or one of a release that shares none.
 */
export async function sharedPorts(socketPath: string, clock: Clock): Promise<readonly number[]> {
  return ask(socketPath, clock, { kind: "list-shared-ports" });
}

/** Has the supervisor let go of the ports. */
export async function freePorts(socketPath: string, clock: Clock): Promise<void> {
  await ask(socketPath, clock, { kind: "share-health", place: null });
}

async function ask(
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
    // It ended, or hangs: where its ports are still taken, that is told by who cannot listen there.
    return [];
  } finally {
    client.close();
  }
}
