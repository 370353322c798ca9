import { rmSync } from "node:fs";
import { join } from "node:path";
import { renameDurably } from "../../disk/durable-file.ts";
import { slotsIn } from "../parameters/required-capacity.ts";

/**
 * Removes the logical slots of a stopped server, including synchronized copies. Each slot's directory is
 * first renamed to `.tmp`, as PostgreSQL does it. If the removal is interrupted, the server's next start
 * removes what remains under that name.
 */
export function removeLogicalSlots(dataDirectory: string): void {
  for (const { name } of slotsIn(dataDirectory).filter(({ isLogical }) => isLogical)) {
    const slot = join(dataDirectory, "pg_replslot", name);
    rmSync(`${slot}.tmp`, { recursive: true, force: true });
    renameDurably(slot, `${slot}.tmp`);
    rmSync(`${slot}.tmp`, { recursive: true });
  }
}
