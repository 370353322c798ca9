import type { MemberConfig, PostgresConfig } from "../config/config.ts";
import { requireSupportedStore } from "../migration/supported-store.ts";
import { startSupervisorProcess } from "../supervisor/process/spawn.ts";
import { whyRunningSupervisorIsUnsupported } from "../supervisor/process/unsupported-supervisor.ts";
import { connectSupervisor, type SupervisorClient } from "../supervisor/socket/client.ts";
import { systemClock } from "../system/system-clock.ts";
import { selfCommand } from "./this-process.ts";

const START_DEADLINE_MS = 10_000;

/**
 * Connects to the supervisor, and starts one if none is running. It is for commands that work without a
 * member.
 * @throws {Error} if the cluster or the running supervisor is too old, or the new supervisor does not come up.
 */
export async function connectOrStartSupervisor(
  config: MemberConfig,
  postgres: PostgresConfig,
  binDirectory: string,
): Promise<SupervisorClient> {
  const socketPath = config.supervisorSocket;
  requireSupportedStore(config.dataDir);
  const unsupported = await whyRunningSupervisorIsUnsupported(socketPath, systemClock);
  if (unsupported !== null) throw new Error(unsupported);
  const existing = await connectSupervisor({ socketPath, clock: systemClock });
  if (existing.ok) return existing.value;
  await startSupervisorProcess({
    command: [...selfCommand(), "supervise"],
    dataDirectory: postgres.dataDir,
    binDirectory,
    socketPath,
    user: postgres.user,
    environment: process.env,
    clock: systemClock,
    deadlineMs: START_DEADLINE_MS,
  });
  const started = await connectSupervisor({ socketPath, clock: systemClock });
  if (!started.ok) throw new Error(started.error);
  return started.value;
}
