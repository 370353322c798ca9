/**
 * Gives each start of a member's process a higher number, its incarnation. Other members compare these
 * numbers, because a message of an earlier process can arrive long after the next process has started, from
 * the buffer of a frozen process.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import { writeDurably } from "../disk/durable-file.ts";

/** The name of the file that stores the incarnation number. */
const INCARNATION_FILE = "life";

export interface Incarnation {
  /** This process's number, which is higher than the number of every earlier process on this host. */
  readonly number: number;
  /** The number of the previous process, or 0 if that is unknown. */
  readonly former: number;
  /** True if no earlier process has stored a number in this data directory. */
  readonly isFirst: boolean;
  /**
   * Why the previous number was invalid or the new number could not be stored, or null if there was no
   * problem. If the new number is not stored, the next process depends on the wall clock.
   */
  readonly problem: string | null;
}

/**
 * Chooses and stores the number of this process. It is the previous number plus one, or the wall clock's time
 * if that is higher. So a lost file does no harm while the clock is right, and a clock that was set back does
 * no harm while the file exists.
 */
export function startIncarnation(dataDirectory: string, wallMs: number): Incarnation {
  const path = join(dataDirectory, INCARNATION_FILE);
  const isFirst = !existsSync(path);
  const last = isFirst ? { number: 0, problem: null } : readLastIncarnation(path);
  const former = last.number;
  const number = Math.max(last.number + 1, Math.floor(wallMs));
  try {
    writeDurably(path, `${number}\n`);
    return { number, former, isFirst, problem: last.problem };
  } catch (error) {
    // A full disk must not prevent a member from starting.
    const problem = messageOf(error);
    return { number, former, isFirst, problem };
  }
}

function readLastIncarnation(path: string): Pick<Incarnation, "number" | "problem"> {
  const text = readFileSync(path, "utf8").trim();
  const number = Number(text);
  if (text !== "" && Number.isSafeInteger(number)) return { number, problem: null };
  return { number: 0, problem: `${path} held '${text.slice(0, 40)}', which is not a number` };
}
