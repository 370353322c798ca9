/** The compiled binary needs its workers beside its entry file. `consensus/consensus-client.ts` starts this one. */
import "../consensus/raft-worker.ts";
import { giveBackWhenQuiet } from "./process/give-back.ts";
import { systemClock } from "./process/system-clock.ts";

void giveBackWhenQuiet(systemClock);
