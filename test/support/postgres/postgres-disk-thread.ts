/** The disk thread of `postgres-supervise.ts`. With a file `saves-left` beside its data, it is killed after so many records of jobs. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { serveDiskThread } from "../../../src/supervisor/disk-thread.ts";
import { HostJob } from "../../../src/supervisor/host-jobs.ts";
import { realClock, stderrLog } from "./postgres-clock.ts";

serveDiskThread(realClock, ({ dataDirectory }) => {
  const file = join(dirname(dataDirectory), "saves-left");
  const { save } = HostJob.prototype;
  HostJob.prototype.save = function (stored) {
    save.call(this, stored);
    if (!existsSync(file)) return;
    const left = Number(readFileSync(file, "utf8")) - 1;
    writeFileSync(file, `${left}`);
    if (left === 0) process.kill(process.pid, "SIGKILL");
  };
  return stderrLog;
});
