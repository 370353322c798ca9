import { rmSync } from "node:fs";
import { join } from "node:path";
import { renameDurably } from "../../disk/durable-file.ts";
import { slotsIn } from "../parameters/required-capacity.ts";

/** Of a server that does not run, also the copies. As PostgreSQL does it: a start removes what an interruption leaves under `.tmp`. */
export function removeLogicalSlots(dataDirectory: string): void {
  for (const { name } of slotsIn(dataDirectory).filter(({ isLogical }) => isLogical)) {
    const slot = join(dataDirectory, "pg_replslot", name);
    rmSync(`${slot}.tmp`, { recursive: true, force: true });
    renameDurably(slot, `${slot}.tmp`);
    rmSync(`${slot}.tmp`, { recursive: true });
  }
}
