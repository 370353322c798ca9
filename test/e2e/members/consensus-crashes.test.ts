/** What clients of a group of three see while its processes are killed, stand still, and are asked to end. */

import { test } from "bun:test";
import { loopbackHosts } from "../../support/consensus/consensus-group.ts";
import { PROCESS_FAULTS } from "../../support/consensus/group-faults.ts";
import { repeatTrials } from "../../support/consensus/group-trial.ts";

test("what clients see through kill -9, SIGSTOP and orderly stops is linearizable, and no acknowledged write is lost", () =>
  repeatTrials((seed) => ({ seed, hosts: loopbackHosts(3), faults: PROCESS_FAULTS })));
