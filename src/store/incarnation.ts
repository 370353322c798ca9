/**
 * Numbers the starts of a member's process. Other members compare them: a message of an earlier process can arrive long after the next
 * one has started, from the buffer of a frozen process.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import { writeDurably } from "../disk/durable-file.ts";

/** The name that the first release uses. */
const FILE = "life";

export interface Incarnation {
  /** Higher than that of every earlier process on this host. */
  readonly number: number;
  /** The number of the previous process. 0: unknown. */
  readonly former: number;
  /** There was no process before this one. */
  readonly isFirst: boolean;
  /** Why the number could not be stored. The next process then depends on the wall clock. Null: it was stored. */
  readonly problem: string | null;
}

/**
 * Takes the next number: the last one plus one, or the wall clock's time if that is higher. A lost file does no harm while the clock is
 * right, and a clock that was set back does no harm while the file exists.
 */
export function beginIncarnation(dataDirectory: string, wallMs: number): Incarnation {
  const path = join(dataDirectory, FILE);
  const isFirst = !existsSync(path);
  const last = isFirst ? { number: 0, problem: null } : lastIncarnation(path);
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

function lastIncarnation(path: string): Pick<Incarnation, "number" | "problem"> {
  const text = readFileSync(path, "utf8").trim();
  const number = Number(text);
  if (text !== "" && Number.isSafeInteger(number)) return { number, problem: null };
  return { number: 0, problem: `${path} held '${text.slice(0, 40)}', which is not a number` };
}
