/** The compiled binary needs its workers beside its entry file. `consensus/consensus-client.ts` starts this one. */
import "../consensus/raft-worker.ts";
import { systemClock } from "../system/system-clock.ts";
import { giveBackWhenQuiet } from "./process/give-back.ts";

void giveBackWhenQuiet(systemClock);
