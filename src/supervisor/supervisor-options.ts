/** What a supervisor gets from its process. */

import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type { StartedProcess } from "../system/own-processes.ts";
import type { Lease } from "./failover/lease.ts";
import type { Watchdog } from "./failover/watchdog.ts";
import type { HostTime } from "./process/host-time.ts";
import type { MemberGuard } from "./process/member-guard.ts";
import type { StartedWith } from "./process/started-with.ts";
import type { Programs } from "./programs.ts";
import type { SupervisorEvent } from "./socket/protocol.ts";
import type { StatePaths } from "./state-directory.ts";

export interface SupervisorOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  /** Version and commit of this binary. */
  readonly release: string;
  readonly startedWith?: StartedWith;
  /** Starts the process in which a rehearsal runs. */
  readonly rehearsalCommand: readonly string[];
  readonly superuserSystemUsers: readonly string[];
  readonly clock: Clock;
  readonly log: Log;
  readonly onEvent: (event: SupervisorEvent) => void;
  /** The thread that waits for no disk. It tests them, and ends PostgreSQL if this one cannot (`DiskNews`). */
  readonly front: {
    readonly disks: () => readonly DiskStatus[];
    readonly onServer: (server: StartedProcess | null) => void;
    readonly onStopAdvances?: () => void;
    readonly onLease: (lease: Lease | null) => void;
  };
  readonly hostTime: HostTime;
  readonly watchdog: Watchdog;
  /** Null in a container: the member's process is not to be seen from here. */
  readonly memberGuard: MemberGuard | null;
}
