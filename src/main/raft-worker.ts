/**
 * The entry file of the Raft worker thread, which `consensus/consensus-client.ts` starts. It is in this
 * folder because the compiled binary needs its workers beside its own entry file.
 */
import "../consensus/raft-worker.ts";
import { systemClock } from "../system/system-clock.ts";
import { releaseMemoryWhenIdle } from "./process/release-memory.ts";

void releaseMemoryWhenIdle(systemClock);
