/** On a host whose file has no `[pooler]`: ends the pooler that an earlier file has asked for, and then rests for ever. */
import type { Clock } from "../../base/clock.ts";
import type { SupervisorPort } from "../ports.ts";
import { WakeableLoop } from "../wakeable-loop.ts";

const DEADLINE_MS = 5_000;
const RETRY_MS = 1_000;

/** The loop for that. */
export function endLeftPooler(supervisor: SupervisorPort, clock: Clock): WakeableLoop {
  return new WakeableLoop(clock, async () => {
    try {
      // A supervisor of an older release refuses this, and has no pooler.
      await supervisor.request({ kind: "end-pooler" }, DEADLINE_MS);
      return { until: () => false };
    } catch {
      // It cannot be reached, which the member's status says.
      return RETRY_MS;
    }
  });
}
