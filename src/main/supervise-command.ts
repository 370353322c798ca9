/** `guacamole supervise` runs the supervisor of one PostgreSQL until it is asked to stop. */
import { messageOf } from "../base/message-of.ts";
import { RELEASE } from "../base/version.ts";
import type { SuperviseOptions } from "../cli/client/ports.ts";
import {
  EXIT_FAILED,
  EXIT_OK,
  EXIT_USAGE,
  fail,
  restoreTestCommand,
  shutdownSignal,
} from "../host/this-process.ts";
import { openLog } from "../logging/open-log.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { majorOfImage } from "../postgres/stock-image.ts";
import { installationOf } from "../postgres/versions.ts";
import { parseWatchdogMode, WATCHDOG_MODES } from "../supervisor/failover/watchdog.ts";
import { awaitMember, mustAwaitMember } from "../supervisor/process/await-member.ts";
import { ENVIRONMENT_ID_VARIABLE, watchdogInUse } from "../supervisor/process/started-with.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { runSupervisor } from "../supervisor/supervise.ts";
import { systemClock } from "../system/system-clock.ts";

/** Runs the supervisor. @returns the exit code. */
export async function supervise({
  socketPath,
  dataDir,
  binDir,
  isContainer,
  stopSeconds,
  watchdog,
  isReplacement,
}: SuperviseOptions): Promise<number> {
  const major = majorOfData(dataDir) ?? (binDir === null ? majorOfImage(process.env) : null);
  const installation = installationOf(binDir, process.env["PATH"] ?? "", major);
  if (!installation.ok) return fail(installation.error, EXIT_USAGE);
  const mode = parseWatchdogMode(watchdog.mode);
  if (mode === null) return fail(`--watchdog must be one of ${WATCHDOG_MODES.join(", ")}`, EXIT_USAGE);
  const isInContainer = isContainer || process.pid === 1;
  try {
    const paths = statePaths(dataDir);
    if (isInContainer && mustAwaitMember(paths)) {
      openLog({ supervisor: dataDir }).info("supervisor.awaits-member", {
        why: "this release is new on this volume. If the member does not start, its log says why",
      });
      const isWanted = await awaitMember(socketPath ?? paths.socketFile, shutdownSignal, systemClock);
      if (!isWanted) return EXIT_OK;
    }
    await runSupervisor({
      dataDirectory: dataDir,
      binDirectory: installation.value.binDirectory,
      socketPath,
      clock: systemClock,
      diskThreadUrl: new URL("./disk-worker.ts", import.meta.url).href,
      shutdown: shutdownSignal,
      isContainer: isInContainer,
      stopMs: stopSeconds * 1_000,
      startedWith: {
        binDirectory: binDir,
        watchdog: watchdogInUse({ mode, device: watchdog.device }),
        environment: process.env[ENVIRONMENT_ID_VARIABLE] ?? null,
      },
      release: RELEASE,
      rehearsalCommand: restoreTestCommand(),
      isReplacement,
    });
    return EXIT_OK;
  } catch (error) {
    return fail(messageOf(error), EXIT_FAILED);
  }
}
