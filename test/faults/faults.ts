/** Every fault there is. */

import { ASYNC_FAULTS } from "./async-faults.ts";
import { CLOCK_FAULTS } from "./clock-faults.ts";
import { DISK_FAULTS } from "./disk-faults.ts";
import { DOUBLE_FAULTS } from "./double-faults.ts";
import type { Fault } from "./fault.ts";
import { LAN_FAULTS } from "./lan-faults.ts";
import { NETWORK_FAULTS } from "./network-faults.ts";
import { PHASE_FAULTS } from "./phase-faults.ts";
import { POWER_FAULTS } from "./power-faults.ts";
import { PROCESS_FAULTS } from "./process-faults.ts";
import { SILENCE_FAULTS } from "./silence-faults.ts";
import { WAITING_FAULTS } from "./waiting-faults.ts";
import { WAL_FAULTS } from "./wal-faults.ts";

export const FAULTS: readonly Fault[] = [
  ...PROCESS_FAULTS,
  ...NETWORK_FAULTS,
  ...WAITING_FAULTS,
  ...PHASE_FAULTS,
  ...DOUBLE_FAULTS,
  ...POWER_FAULTS,
  ...WAL_FAULTS,
  ...DISK_FAULTS,
  ...CLOCK_FAULTS,
  ...ASYNC_FAULTS,
  ...SILENCE_FAULTS,
  ...LAN_FAULTS,
];
