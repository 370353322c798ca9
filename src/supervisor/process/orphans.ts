/**
 * The first process of a container inherits all orphans in the container, for example the children of a
 * killed postmaster. No other process reaps them, and each occupies an entry in the process table until it is
 * reaped.
 *
 * The kernel gives orphans to the main thread, so this code must run there. It reaps only that thread's
 * children, because another thread may be waiting for a disk, and still needs the exit codes of its own
 * children. Bun reaps the children that the main thread started within milliseconds. So a child that is a
 * zombie at two checks in a row is an orphan.
 */
import type { Log } from "../../base/log.ts";
import { buryChild, hasZombieChild } from "./libc.ts";
import { zombiesOf } from "./process-table.ts";

/** Reaps the orphans that the current process has inherited. */
export class OrphanReaper {
  readonly #pid: number;
  readonly #log: Log;
  #previousZombies: ReadonlySet<number> = new Set();

  constructor(pid: number, log: Log) {
    this.#pid = pid;
    this.#log = log;
  }

  /**
   * Reaps the children that are zombies now, and were zombies at the previous call.
   * @returns their process ids.
   */
  reap(): readonly number[] {
    const zombies = hasZombieChild() ? zombiesOf(this.#pid) : [];
    const reaped = zombies.filter((pid) => this.#previousZombies.has(pid) && buryChild(pid));
    this.#previousZombies = new Set(zombies.filter((pid) => !reaped.includes(pid)));
    if (reaped.length > 0) this.#log.debug("supervisor.orphans.buried", { count: reaped.length });
    return reaped;
  }
}
