/** On a host whose file has no `[pooler]`: ends the pooler that an earlier file has asked for, and then rests for ever. */
import type { SupervisorPort } from "../ports.ts";
import type { SideLoop } from "../side-loops.ts";
import { FOR_EVER } from "../wakeable-loop.ts";

/** The loop for that. */
export function endLeftPooler(supervisor: SupervisorPort): SideLoop {
  const turn = async () => {
    // A supervisor of an older release refuses this, and has no pooler.
    await supervisor.request({ kind: "end-pooler" });
    return FOR_EVER;
  };
  return { name: "left-pooler", needsPostgres: true, turn };
}
