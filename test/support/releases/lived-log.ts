/** A store of this build, or of a release, lives through a log. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import * as rules from "../../../src/cluster/apply.ts";
import * as codec from "../../../src/cluster/command-codec.ts";
import type { Entry } from "../../../src/raft/engine/message.ts";
import * as database from "../../../src/store/database.ts";
import * as identity from "../../../src/store/identity.ts";
import * as store from "../../../src/store/sqlite-log-store.ts";
import { CLUSTER, type EntryRequest, id } from "../first-release/life.ts";
import { type RecordedLog, Witness } from "../first-release/recorded-log.ts";
import { loadRelease } from "./released-source.ts";
import type { Release } from "./releases.ts";

export const THIS_STORE = { ...rules, ...codec, ...database, ...identity, ...store };
export type StoreCode = typeof THIS_STORE;

/** @param directory must not be there yet. */
export function loadStore(release: Release, directory: string): Promise<StoreCode> {
  return loadRelease<StoreCode>(release, directory, [
    "cluster/apply",
    "cluster/command-codec",
    "store/database",
    "store/identity",
    "store/sqlite-log-store",
  ]);
}

/** The log as this code writes it, by transactions. */
export function entriesOf(
  code: StoreCode,
  requests: readonly EntryRequest[],
  perTransaction: number,
): readonly (readonly Entry[])[] {
  const config = { voters: [id(1)], outgoing: [], learners: [], learnersNext: [] };
  const first = { kind: "config" as const, data: new TextEncoder().encode(JSON.stringify(config)) };
  const commands = requests.map((request) => ({
    kind: "command" as const,
    data:
      request.kind === "command"
        ? code.encodeCommand(request.command, request.session)
        : code.encodeOpenSession(request.client),
  }));
  const all = [first, ...commands].map((entry, at) => ({
    ...entry,
    index: (at + 1) as LogIndex,
    term: 1 as Term,
  }));
  return Array.from({ length: Math.ceil(all.length / perTransaction) }, (_, at) =>
    all.slice(at * perTransaction, (at + 1) * perTransaction),
  );
}

/** What this code makes of each transaction, and its snapshot after the last. */
export function liveThrough(
  code: StoreCode,
  directory: string,
  log: readonly (readonly Entry[])[],
): RecordedLog {
  const databasePath = join(mkdtempSync(join(directory, "member-")), "guacamole.db");
  const peers = [{ id: id(1), address: "10.0.0.1:8009" }];
  code.joinStore({ databasePath, clusterId: CLUSTER, memberId: id(2), promotableFrom: 1 as LogIndex, peers });
  const opened = new code.SqliteLogStore(code.openDatabase(databasePath), { apply: code.apply });
  const witness = new Witness(opened);
  const transactions = log.map((entries) => ({ entries, told: witness.tell(entries) }));
  const snapshotSha256 = opened.writeSnapshot(`${databasePath}.snapshot`).sha256;
  opened.close();
  return { transactions, snapshotSha256 };
}

/** The first transaction in which two logs differ, readably from each: all that follow differ by their hashes. Else their snapshots. */
export function firstDifference(one: RecordedLog, other: RecordedLog): readonly [unknown, unknown] {
  const readable = ({ transactions, snapshotSha256 }: RecordedLog): readonly unknown[] => [
    ...transactions.map(({ entries, told }) => ({
      written: entries.map(({ data }) => new TextDecoder().decode(data)),
      ...told,
    })),
    snapshotSha256,
  ];
  const [ones, others] = [readable(one), readable(other)];
  const at = ones.findIndex((each, index) => !Bun.deepEquals(each, others[index]));
  return [ones.at(at), others.at(at)];
}
