/** The disk thread of `postgres-supervise.ts`. */
import { serveDiskThread } from "../../../src/supervisor/disk-thread.ts";
import { realClock, stderrLog } from "./postgres-clock.ts";

serveDiskThread(realClock, () => stderrLog);
