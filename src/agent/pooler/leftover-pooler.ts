/**
 * On a host whose configuration file has no `[pooler]`, this side loop removes a pooler that is left over
 * from an earlier configuration. After that the loop is idle for ever.
 */
import type { SupervisorPort } from "../ports.ts";
import type { SideLoop } from "../side-loops.ts";
import { IDLE_FOREVER } from "../wakeable-loop.ts";

/** Returns the side loop that asks the supervisor once to stop and remove the pooler. */
export function removeLeftoverPooler(supervisor: SupervisorPort): SideLoop {
  const iterate = async () => {
    await supervisor.request({ kind: "end-pooler" });
    return IDLE_FOREVER;
  };
  return { name: "left-pooler", needsPostgres: true, iterate };
}
