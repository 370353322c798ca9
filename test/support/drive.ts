import { LoopDriver, type SideLoop } from "../../src/agent/side-loops.ts";
import type { Clock } from "../../src/base/clock.ts";
import type { Log } from "../../src/base/log.ts";
import type { Consensus } from "../../src/cluster/consensus.ts";

/** Runs a side loop as the member does. */
export function drive(
  loop: SideLoop,
  parts: { readonly consensus: Pick<Consensus, "onChange">; readonly clock: Clock; readonly log: Log },
): LoopDriver {
  const driver = new LoopDriver(loop, parts);
  driver.start(parts.consensus);
  return driver;
}
