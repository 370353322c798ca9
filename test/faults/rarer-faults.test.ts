/** Double faults, partial cuts, torn records, small WAL disks and `async`, once each. The common faults are in `faults.test.ts`. */

import { testGroups } from "./bear-groups.ts";

testGroups({
  "processes, partial cuts and double faults": [
    "postmaster of the primary killed",
    "member and supervisor of the primary killed",
    "host of the leader mute",
    "primary and one standby cut from each other",
    "all of PostgreSQL frozen on the primary",
    "postmaster of the successor killed as it is promoted",
    "primary dies while the cohort changes",
    "hosts of the primary and of the leader die",
  ],
  "torn records": [
    "WAL record torn inside a segment",
    "WAL record torn at its first page's end",
    "WAL record torn beyond a segment's end",
    "WAL record torn beyond several segments' ends",
    "WAL record torn by a power cut of all hosts",
  ],
  "small WAL disks": [
    "WAL record torn at any point",
    "checkpoints stall while much WAL is written",
    "host of the primary dies after much WAL",
  ],
  "waiting commits": [
    "commits wait on an isolated primary that is crowded",
    "commits wait on an isolated primary whose PostgreSQL is killed",
    "commits wait on an isolated primary whose host restarts",
  ],
  lan: ["host of the primary cut off (lan)", "all killed on the primary's host, and started at once (lan)"],
  async: ["member of the primary frozen (async)", "host of the primary cut off (async)"],
});
