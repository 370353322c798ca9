/** Work as applications make it, for any rig. A load connects anew after each error, and stops within seconds whatever the hosts do. */
import { Client, type Progress } from "./client.ts";
import { CONNECTIONS } from "./connections.ts";
import { DATA } from "./data.ts";
import type { Grounds, Kind } from "./kind.ts";
import { MAINTENANCE } from "./maintenance.ts";
import { SessionError } from "./session.ts";
import { TRANSACTIONS } from "./transactions.ts";

export const KINDS: readonly Kind[] = [...TRANSACTIONS, ...MAINTENANCE, ...DATA, ...CONNECTIONS];

/**
 * What a fault or another load can cause: broken connections, a server that is read-only, refused logins, conflicts, a lack of
 * resources, locks, shutdowns, missing WAL, and two changes of one row of a catalog. Any other SQLSTATE is a bug of the load, or damage.
 */
const BORNE = /^(08|25006|25P03|28|40|53|55|57|58|23505|XX000)/;
const RETRY_MS = 700;
/** For the piece of work that is under way at the end. */
const FINISH_MS_MAX = 3_000;
/** Other loads may hold it up, each for a while. */
const SUCCEED_MS_MAX = 90_000;

export interface Worked {
  readonly turns: number;
  readonly errors: number;
  readonly lastError: string | null;
}

/** @throws {Error} for an error that no fault explains, and if it `mustSucceed` and gets nothing done. */
export async function runLoad(
  kind: Kind,
  chosen: Readonly<Record<string, string>>,
  grounds: Grounds,
): Promise<Worked> {
  let isStopped = false;
  const progress: Progress = {
    turns: 0,
    isEnding: false,
    isOver: () => isStopped || (progress.isEnding && (progress.turns > 0 || !grounds.mustSucceed)),
  };
  const errors: string[] = [];
  const clients = Array.from(
    { length: kind.clients?.(chosen) ?? 1 },
    (_, at) => new Client(grounds, progress, at),
  );
  const work = async (client: Client): Promise<void> => {
    while (!progress.isOver()) {
      try {
        await kind.run(client, chosen);
      } catch (error) {
        if (!isBorne(kind, error)) throw new Error(`the load ${kind.name} fails: ${error}`, { cause: error });
        if (!progress.isOver()) errors.push(error.message);
      } finally {
        client.closeAll();
      }
      if (!progress.isOver()) await Bun.sleep(RETRY_MS);
    }
  };
  const working = Promise.all(clients.map(work));
  const outlast = async (): Promise<void> => {
    await grounds.end;
    progress.isEnding = true;
    const endMs = performance.now() + SUCCEED_MS_MAX;
    while (!progress.isOver() && performance.now() < endMs) await Bun.sleep(100);
    await Bun.sleep(FINISH_MS_MAX);
  };
  try {
    await Promise.race([working, outlast()]);
  } finally {
    [isStopped, progress.isEnding] = [true, true];
    for (const client of clients) client.closeAll();
  }
  await working;
  const lastError = errors.at(-1) ?? null;
  if (grounds.mustSucceed && progress.turns === 0)
    throw new Error(
      `the load ${kind.name} gets nothing done with no fault in its way: ${lastError ?? "no answer"}`,
    );
  return { turns: progress.turns, errors: errors.length, lastError };
}

function isBorne({ bears = [] }: Kind, error: unknown): error is SessionError {
  if (!(error instanceof SessionError)) return false;
  return error.sqlState === null || BORNE.test(error.sqlState) || bears.includes(error.sqlState);
}
