/**
 * Refuses a supervisor from before the previous release. One can still run in an upgraded cluster, because a
 * supervisor outlives its member, and finishing an upgrade does not wait for supervisors.
 */
import type { Clock } from "../../base/clock.ts";
import { isBeforePreviousRelease, PREVIOUS_RELEASE } from "../../base/previous-release.ts";
import { OLDER_RELEASE_REMEDY } from "../../cluster/feature-level.ts";
import { connectSupervisor } from "../socket/client.ts";
import type { SupervisorReport } from "../socket/protocol.ts";

/**
 * Returns why this release does not work with the supervisor that sent a report, and what to do. Null if it
 * does.
 */
export function whySupervisorIsUnsupported({
  supervisor,
}: Partial<Pick<SupervisorReport, "supervisor">>): string | null {
  if (supervisor !== undefined && !isBeforePreviousRelease(supervisor.release)) return null;
  const release = supervisor === undefined ? "" : `: ${supervisor.release}`;
  return (
    `this host's supervisor runs a release before ${PREVIOUS_RELEASE}${release}. Nothing was changed. ` +
    "End its process, 'guacamole supervise', with SIGTERM, which leaves PostgreSQL running, and start guacamole again. " +
    "If it has a container of its own, restart that with this release's image. " +
    `But if the cluster has not finished its upgrade to ${PREVIOUS_RELEASE}, put the old binary back. ${OLDER_RELEASE_REMEDY}`
  );
}

/**
 * Like `whySupervisorIsUnsupported`, for the supervisor that listens on a socket. Null if none reports in
 * time, because `SupervisorLink` checks again at each connection.
 */
export async function whyRunningSupervisorIsUnsupported(
  socketPath: string,
  clock: Clock,
): Promise<string | null> {
  const connected = await connectSupervisor({ socketPath, clock });
  if (!connected.ok) return null;
  const [answer] = await Promise.allSettled([connected.value.request({ kind: "look" })]);
  connected.value.close();
  return answer.status === "fulfilled" && answer.value.ok
    ? whySupervisorIsUnsupported(answer.value.look)
    : null;
}
