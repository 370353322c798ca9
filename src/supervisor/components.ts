import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Configuration } from "./configuration.ts";
import type { CurrentTask } from "./current-task.ts";
import type { HostJobs } from "./host-jobs.ts";
import type { LocalData } from "./local-data.ts";
import type { Postmaster } from "./postmaster.ts";
import type { SelectedInstallation } from "./programs.ts";
import type { FencingStore } from "./safety/fencing-store.ts";
import type { StatePaths } from "./state-directory.ts";

/** The supervisor's components, which it passes to each job and to each message handler. */
export interface SupervisorComponents {
  readonly paths: StatePaths;
  readonly installation: SelectedInstallation;
  readonly fencing: FencingStore;
  readonly configuration: Configuration;
  readonly data: LocalData;
  readonly postmaster: Postmaster;
  readonly jobs: HostJobs;
  readonly task: CurrentTask;
  /**
   * Stops the standby that runs on this host.
   * @throws {RequestRefused} if the server is a primary, whose data is never replaced.
   */
  readonly stopStandby: () => Promise<void>;
  /** Stops PostgreSQL without a checkpoint, whatever its role. */
  readonly stopImmediately: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}
