/**
 * Implements `guacamole pooler stop`, which stops this host's PgBouncer. PgBouncer keeps running after the
 * member and the supervisor have exited.
 */
import { err, ok, type Result } from "../../base/result.ts";
import type { MemberConfig } from "../../config/config.ts";
import { loadMemberConfig } from "../../config/config-file.ts";
import { PoolerFiles } from "../../supervisor/pooler/pooler-files.ts";
import { findPooler, PoolerProcess } from "../../supervisor/pooler/pooler-process.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { systemClock as clock } from "../../system/system-clock.ts";
import { withDataLock } from "../data-lock.ts";

type PoolerStopResult = Result<{ readonly wasRunning: boolean }, string>;

/** Stops PgBouncer. This is refused while the member runs, because the member would start PgBouncer again. */
export async function stopPooler(configPath: string | null): Promise<PoolerStopResult> {
  const config = loadMemberConfig(configPath, process.env);
  if (!config.ok) return err(`the configuration is not valid: ${config.error.join("; ")}`);
  return withDataLock(config.value.dataDir, () => stopPoolerUnderLock(config.value));
}

/** Stops PgBouncer. The caller must hold the member's lock. */
export async function stopPoolerUnderLock({
  postgres,
  supervisorSocket,
}: MemberConfig): Promise<PoolerStopResult> {
  return postgres === null
    ? ok({ wasRunning: false })
    : stopPoolerOfDataDirectory(postgres.dataDir, supervisorSocket);
}

export async function stopPoolerOfDataDirectory(
  dataDirectory: string,
  socketPath: string,
): Promise<PoolerStopResult> {
  const { poolerDirectory: directory, poolerLogFile: logFile } = statePaths(dataDirectory);
  const wasRunning = findPooler(directory) !== null;
  const supervisor = await connectSupervisor({ socketPath, clock });
  // The supervisor is asked first, or it would restart PgBouncer.
  if (supervisor.ok)
    await supervisor.value.request({ kind: "end-pooler" }).finally(() => supervisor.value.close());
  const leftoverProcess = new PoolerProcess({ directory, logFile, clock, onCrash: () => {} });
  leftoverProcess.adopt();
  await leftoverProcess.stop();
  const survivor = findPooler(directory);
  if (survivor !== null)
    return err(`PgBouncer still runs, as process ${survivor.pid}: end it, and try again`);
  await new PoolerFiles(statePaths(dataDirectory)).remove();
  return ok({ wasRunning });
}
