/** The options and dependencies that the disk thread passes to its `Supervisor`. */

import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type { StartedProcess } from "../system/own-processes.ts";
import type { Watchdog } from "./failover/watchdog.ts";
import type { HostTime } from "./process/host-time.ts";
import type { MemberGuard } from "./process/member-guard.ts";
import type { SupervisorStartSettings } from "./process/started-with.ts";
import type { SelectedInstallation } from "./programs.ts";
import type { Lease } from "./safety/lease.ts";
import type { SupervisorEvent } from "./socket/protocol.ts";
import type { StatePaths } from "./state-directory.ts";

export interface SupervisorOptions {
  readonly paths: StatePaths;
  readonly installation: SelectedInstallation;
  /** The version and commit of this binary. */
  readonly release: string;
  readonly startedWith: SupervisorStartSettings;
  /** The command that starts the process in which a restore test runs. */
  readonly rehearsalCommand: readonly string[];
  readonly superuserSystemUsers: readonly string[];
  readonly clock: Clock;
  readonly log: Log;
  readonly onEvent: (event: SupervisorEvent) => void;
  /**
   * Access to the supervisor's main thread, which never blocks on a disk. The main thread probes the disks,
   * and stops PostgreSQL if the disk thread is blocked. The callbacks keep it informed (`DiskThreadUpdate`).
   */
  readonly mainThread: {
    readonly disks: () => readonly DiskStatus[];
    readonly onServer: (server: StartedProcess | null) => void;
    readonly onStopAdvances?: () => void;
    readonly onLease: (lease: Lease | null) => void;
  };
  readonly hostTime: HostTime;
  readonly watchdog: Watchdog;
  /**
   * Replaces a frozen or missing member process before the lease expires. Null in a container, from which the
   * member's process is not visible.
   */
  readonly memberGuard: MemberGuard | null;
}
