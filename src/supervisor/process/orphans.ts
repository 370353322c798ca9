/**
 * The first process of a container inherits all its orphans, for example the children of a killed postmaster. No other process reaps
 * them, and each keeps its place in the process table until then.
 *
 * The kernel gives orphans to the main thread, where this must run, and only that thread's children are reaped: another thread may wait for
 * a disk, and still needs the exit codes of its own. Bun notices the end of the main thread's children within milliseconds. So one that is dead
 * at two looks in a row is an orphan.
 */
import type { Log } from "../../base/log.ts";
import { buryChild, hasDeadChild } from "./libc.ts";
import { zombiesOf } from "./process-table.ts";

/** Reaps the orphans of the process that runs this. */
export class OrphanUndertaker {
  readonly #pid: number;
  readonly #log: Log;
  #seen: ReadonlySet<number> = new Set();

  constructor(pid: number, log: Log) {
    this.#pid = pid;
    this.#log = log;
  }

  /** @returns the reaped process ids: dead now, and at the previous look. */
  look(): readonly number[] {
    const dead = hasDeadChild() ? zombiesOf(this.#pid) : [];
    const buried = dead.filter((pid) => this.#seen.has(pid) && buryChild(pid));
    this.#seen = new Set(dead.filter((pid) => !buried.includes(pid)));
    if (buried.length > 0) this.#log.debug("supervisor.orphans.buried", { count: buried.length });
    return buried;
  }
}
