/** Entry file of the supervisor's disk thread. The compiled binary needs its workers beside its own entry file. */
import { serveDiskThread } from "../supervisor/disk-thread.ts";
import { giveBackWhenQuiet } from "./process/give-back.ts";
import { openLog } from "./process/open-log.ts";
import { readableLog } from "./process/readable-log.ts";
import { hideRuntimeSettings } from "./process/runtime-settings.ts";
import { systemClock } from "./process/system-clock.ts";

hideRuntimeSettings();
void giveBackWhenQuiet(systemClock);
serveDiskThread(systemClock, ({ dataDirectory }) => {
  const plain = openLog({ supervisor: dataDirectory });
  const log = { ...plain, ...readableLog(plain) };
  return {
    ...log,
    forwardLogs: async (paths) => {
      const { LogForwarder } = await import("./monitoring/log-forwarder.ts");
      return new LogForwarder(paths, process.env, log, systemClock);
    },
    finish: () => log.output.finish(),
  };
});
