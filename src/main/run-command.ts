/** `guacamole run` runs one member until it is asked to stop. */
// `reflect-metadata` must be imported before any module that loads the library for certificates, which needs
// it while loading.
import { messageOf } from "../base/message-of.ts";
import "reflect-metadata";
import { RELEASE, VERSION } from "../base/version.ts";
import type { RunOptions } from "../cli/client/ports.ts";
import { loadMemberConfig } from "../config/config-file.ts";
import { conflictsWithNeighbours } from "../config/neighbours.ts";
import { ConsensusStartError } from "../consensus/consensus-client.ts";
import { CannotStart } from "../host/member-options.ts";
import { changedSettingsOf, configForRunningServer } from "../host/members/former-supervisor.ts";
import {
  EXIT_FAILED,
  EXIT_OK,
  EXIT_USAGE,
  fail,
  selfCommand,
  waitForShutdownSignal,
} from "../host/this-process.ts";
import { openLog } from "../logging/open-log.ts";
import { readableLog } from "../logging/readable-log.ts";
import { rememberingLog } from "../logging/recent-log.ts";
import { requireSupportedStore } from "../migration/supported-store.ts";
import { readRecordedName } from "../store/member-name.ts";
import { StoreError } from "../store/store-error.ts";
import { systemClock } from "../system/system-clock.ts";
import { MemberProcess } from "./member-process.ts";
import { releaseMemoryWhenIdle } from "./process/release-memory.ts";
import { ServiceManager } from "./process/service-manager.ts";

/** Runs the member. @returns the exit code. */
export async function run({ configPath }: RunOptions): Promise<number> {
  const load = (overrides = {}) => loadMemberConfig(configPath, { ...process.env, ...overrides });
  const configInFile = load();
  try {
    // Everything below may write, or end the member that the supervisor has started.
    if (configInFile.ok) requireSupportedStore(configInFile.value.dataDir);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return fail(error.message, EXIT_FAILED);
  }
  const config = configInFile.ok ? configForRunningServer(configInFile.value, load) : configInFile;
  if (!config.ok) return fail(`the configuration is not valid:\n  ${config.error.join("\n  ")}`, EXIT_USAGE);
  const conflicts = conflictsWithNeighbours(config.value, configPath);
  // A member that has run with these directories is only warned, so that a mistake in a neighbour's file
  // cannot keep it from restarting.
  const isNew = () =>
    readRecordedName(config.value.dataDir) === null || changedSettingsOf(config.value) !== null;
  if (conflicts.length > 0 && isNew())
    return fail(`each cluster needs its own ports and directories:\n  ${conflicts.join("\n  ")}`, EXIT_USAGE);
  const recordingLog = rememberingLog(openLog({ member: config.value.name }), systemClock);
  const log = readableLog(recordingLog);
  for (const warning of [...config.value.warnings, ...conflicts]) log.warn("config.warning", { warning });
  const { env: environment, pid: processId } = process;
  const serviceManager = new ServiceManager({ environment, processId, clock: systemClock, log });
  const member = new MemberProcess({
    config: config.value,
    configPath,
    recentLog: recordingLog.recent,
    selfCommand: selfCommand(),
    environment,
    version: VERSION,
    release: RELEASE,
    clock: systemClock,
    log,
    onFatal: (exitCode, message) => {
      log.error("member.fatal", { exitCode, message });
      process.exit(exitCode);
    },
    onApiReady: () => serviceManager.notifyReady(() => member.stalledReason() === null),
  });
  try {
    // A signal must be able to abort the start, because a member that has just joined waits for a leader that
    // may never appear.
    void waitForShutdownSignal().then(() => member.abortStart());
    await member.start();
  } catch (error) {
    const isExpected = [CannotStart, StoreError, ConsensusStartError].some((kind) => error instanceof kind);
    if (!isExpected) throw error;
    await member.stop();
    const exitCode = error instanceof CannotStart ? error.exitCode : null;
    return exitCode === EXIT_OK ? EXIT_OK : fail(messageOf(error), exitCode ?? EXIT_FAILED);
  }
  void releaseMemoryWhenIdle(systemClock);
  await waitForShutdownSignal();
  log.info("member.stopping", {});
  serviceManager.notifyStopping();
  await member.stop();
  return EXIT_OK;
}
