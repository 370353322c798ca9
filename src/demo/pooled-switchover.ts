/**
 * The demo's first part, which runs if PgBouncer is installed: a switchover while clients write through a
 * pooler.
 */
import { randomBytes } from "node:crypto";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { Clock } from "../base/clock.ts";
import { createLedgerDatabase, LedgerWriter } from "../postgres/ledger-writer.ts";
import { isWritableAndAllStreaming, type LocalCluster, type LocalMember } from "./local-cluster.ts";

export interface DemoContext {
  readonly cluster: LocalCluster;
  readonly clock: Clock;
  readonly primary: () => Promise<LocalMember>;
  readonly print: (text: string) => void;
  readonly until: (what: string, condition: (document: ClusterDocument) => boolean) => Promise<void>;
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
  /** It is no part of the URI, which would bring it into the shell's history. */
  readonly password: string;
}

const CLIENTS = 4;
/** How many rows the clients write before the switchover, and again after it. */
const ROWS_PER_PHASE = 200;
const ROLE_AND_DATABASE_NAME = "pooled";

/**
 * Runs a switchover while clients write, and measures what they notice. The clients know only one address,
 * that of the pooler on the old primary's host.
 */
export async function runPooledSwitchover({
  cluster,
  clock,
  primary,
  print,
  until,
}: DemoContext): Promise<PooledSwitchover> {
  const from = await primary();
  await cluster.chooseTransactionPooling(from);
  print(
    "the demo uses transaction pooling; docs/reference/pgbouncer.md lists the drivers that do not support it",
  );
  const login = {
    username: ROLE_AND_DATABASE_NAME,
    password: randomBytes(18).toString("hex"),
    database: ROLE_AND_DATABASE_NAME,
  };
  await createLedgerDatabase({ socketDirectory: from.socketDirectory, port: from.postgresPort, ...login });
  const pooler = { name: from.name, host: from.host.address, port: from.poolerPort ?? 0 };
  const clients = new LedgerWriter({ servers: [pooler], ...login, writers: CLIENTS, pauseMs: 2, clock });
  const awaitMoreRows = (): Promise<void> => {
    const targetCount = clients.acknowledged.length + ROWS_PER_PHASE;
    return until(
      "rows arrive through the pooler",
      (result) => isWritableAndAllStreaming(result) && clients.acknowledged.length >= targetCount,
    );
  };
  try {
    await clients.createTable();
    clients.start();
    await awaitMoreRows();
    print(`${CLIENTS} clients write through the pooler of ${from.name}, the primary; a switchover begins`);
    await cluster.switchover(from);
    await awaitMoreRows();
    await clients.stop();
    const result = {
      from: from.name,
      to: (await primary()).name,
      errors: clients.errorCount,
      longestWaitMs: Math.round(clients.longestInsertMs),
      acknowledged: clients.acknowledged.length,
      lost: (await clients.findMissingRows()).length,
      uri: `postgresql://${ROLE_AND_DATABASE_NAME}@${pooler.host}:${pooler.port}/${ROLE_AND_DATABASE_NAME}?sslmode=require`,
      password: login.password,
    };
    print(describePooledSwitchover(result));
    return result;
  } finally {
    await clients.stop();
    await clients.close();
  }
}

/** Describes the result of the switchover in one line. */
export function describePooledSwitchover({
  to,
  errors,
  longestWaitMs,
  acknowledged,
  lost,
}: PooledSwitchover): string {
  const lossText = lost === 0 ? "" : `; ${lost} ACKNOWLEDGED ROWS ARE LOST`;
  return `${to} took over; ${errors} errors in ${acknowledged + errors} inserts; the longest wait was ${longestWaitMs} ms${lossText}`;
}
