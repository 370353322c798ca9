/** The faults that `--timing lan` detects by other rules than a new cluster does. */

import type { Fault } from "./fault.ts";
import { NETWORK_FAULTS } from "./network-faults.ts";
import { PROCESS_FAULTS } from "./process-faults.ts";

const NAMES = [
  "host of the primary dies",
  "host of the primary cut off",
  "all killed on the primary's host, and started at once",
  "member of the leader killed",
];

export const LAN_FAULTS: readonly Fault[] = [...PROCESS_FAULTS, ...NETWORK_FAULTS]
  .filter(({ name }) => NAMES.includes(name))
  .map((fault) => ({ ...fault, name: `${fault.name} (lan)`, setup: "three, lan" }));
