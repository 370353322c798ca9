/**
 * The entry file of the supervisor's disk thread. It is in this folder because the compiled binary needs its
 * workers beside its own entry file.
 */

import { openLog } from "../logging/open-log.ts";
import { readableLog } from "../logging/readable-log.ts";
import { serveDiskThread } from "../supervisor/disk-thread.ts";
import { systemClock } from "../system/system-clock.ts";
import { releaseMemoryWhenIdle } from "./process/release-memory.ts";
import { hideRuntimeSettings } from "./process/runtime-settings.ts";

hideRuntimeSettings();
void releaseMemoryWhenIdle(systemClock);
serveDiskThread(systemClock, ({ dataDirectory }) => {
  const plainLog = openLog({ supervisor: dataDirectory });
  const log = { ...plainLog, ...readableLog(plainLog) };
  return {
    ...log,
    forwardLogs: async (paths) => {
      const { LogForwarder } = await import("../logging/log-forwarder.ts");
      return new LogForwarder(paths, process.env, log, systemClock);
    },
    finish: () => log.output.finish(),
  };
});
