/**
 * The demo's first part, which runs if PgBouncer is installed: a switchover while clients write through a
 * pooler.
 */
import { randomBytes } from "node:crypto";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { Clock } from "../base/clock.ts";
import { createLedgerDatabase, LedgerWriter } from "../postgres/ledger-writer.ts";
import { doAllStream, type LocalCluster, type LocalMember } from "./local-cluster.ts";

export interface Stage {
  readonly cluster: LocalCluster;
  readonly clock: Clock;
  readonly primary: () => Promise<LocalMember>;
  readonly say: (text: string) => void;
  readonly until: (what: string, condition: (seen: ClusterDocument) => boolean) => Promise<void>;
}

export interface PooledSwitchover {
  readonly from: string;
  readonly to: string;
  readonly errors: number;
  readonly longestWaitMs: number;
  readonly acknowledged: number;
  readonly lost: number;
  /** The URI with which the clients have connected to the pooler. */
  readonly uri: string;
}

const CLIENTS = 4;
/** How many rows the clients write before the switchover, and again after it. */
const ROWS = 200;
const NAME = "pooled";

/**
 * Runs a switchover while clients write, and measures what they notice. The clients know only one address,
 * that of the pooler on the old primary's host.
 */
export async function switchOverPooled({
  cluster,
  clock,
  primary,
  say,
  until,
}: Stage): Promise<PooledSwitchover> {
  const from = await primary();
  await cluster.chooseTransactionPooling(from);
  say("the demo uses transaction pooling; docs/pooler.md lists the drivers that do not support it");
  const login = { username: NAME, password: randomBytes(18).toString("hex"), database: NAME };
  await createLedgerDatabase({ socketDirectory: from.socketDirectory, port: from.postgresPort, ...login });
  const pooler = { name: from.name, host: from.host.address, port: from.poolerPort ?? 0 };
  const clients = new LedgerWriter({ servers: [pooler], ...login, writers: CLIENTS, pauseMs: 2, clock });
  const write = (): Promise<void> => {
    const wanted = clients.acknowledged.length + ROWS;
    return until(
      "rows arrive through the pooler",
      (seen) => doAllStream(seen) && clients.acknowledged.length >= wanted,
    );
  };
  try {
    await clients.prepare();
    clients.start();
    await write();
    say(`${CLIENTS} clients write through the pooler of ${from.name}, the primary; a switchover begins`);
    await cluster.switchover(from);
    await write();
    await clients.stop();
    const seen = {
      from: from.name,
      to: (await primary()).name,
      errors: clients.errorCount,
      longestWaitMs: Math.round(clients.longestInsertMs),
      acknowledged: clients.acknowledged.length,
      lost: (await clients.missing()).length,
      uri: `postgresql://${NAME}:${login.password}@${pooler.host}:${pooler.port}/${NAME}`,
    };
    say(describePooled(seen));
    return seen;
  } finally {
    await clients.stop();
    await clients.close();
  }
}

/** Describes the result of the switchover in one line. */
export function describePooled({ to, errors, longestWaitMs, acknowledged, lost }: PooledSwitchover): string {
  const rows = lost === 0 ? "" : `; ${lost} ACKNOWLEDGED ROWS ARE LOST`;
  return `${to} took over; ${errors} errors in ${acknowledged + errors} inserts; the longest wait was ${longestWaitMs} ms${rows}`;
}
