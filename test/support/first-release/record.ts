/**
 * Writes `test/fixtures/release-0.2.0` with the first release's own code: what its members answer to every command.
 * Run it again only to add to the logs; what stands in them already must come out the same.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import type * as rules from "../../../src/cluster/apply.ts";
import type { Command } from "../../../src/cluster/command.ts";
import type * as codec from "../../../src/cluster/command-codec.ts";
import type { ClientSession } from "../../../src/cluster/command-codec.ts";
import type * as database from "../../../src/store/database.ts";
import type * as identity from "../../../src/store/identity.ts";
import type * as store from "../../../src/store/sqlite-log-store.ts";
import { loadRelease } from "../releases/released-source.ts";
import { FIRST_RELEASE } from "../releases/releases.ts";
import { ROOT } from "../source-tree.ts";
import { CLUSTER, type EntryRequest, id, type Life } from "./life.ts";
import { livesOfFirstRelease } from "./lives.ts";
import { type RecordedLog, Witness, writeRecordedLog } from "./recorded-log.ts";

/** It asks for the feature level, where there is a session. */
type Codec = Omit<typeof codec, "encodeCommand"> & {
  encodeCommand(command: Command, session?: ClientSession | null, featureLevel?: number): Uint8Array;
};
type Release = Codec & typeof rules & typeof database & typeof identity & typeof store;

const MODULES = [
  "cluster/command-codec",
  "cluster/apply",
  "store/database",
  "store/identity",
  "store/sqlite-log-store",
];

function encoded(release: Release, request: EntryRequest): Uint8Array {
  if (request.kind === "open-session") return release.encodeOpenSession(request.client);
  return release.encodeCommand(request.command, request.session, request.session === null ? 1 : 4);
}

function record(release: Release, place: string, { requests, perTransaction }: Life): RecordedLog {
  const databasePath = join(place, "guacamole.db");
  const peers = [{ id: id(1), address: "10.0.0.1:8009" }];
  const promotableFrom = 1 as LogIndex;
  release.joinStore({ databasePath, clusterId: CLUSTER, memberId: id(2), promotableFrom, peers });
  const opened = release.openDatabase(databasePath);
  const log = new release.SqliteLogStore(opened, { apply: release.apply });
  const witness = new Witness(log);
  const config = { voters: [id(1)], outgoing: [], learners: [], learnersNext: [] };
  const first = { kind: "config" as const, data: new TextEncoder().encode(JSON.stringify(config)) };
  const commands = requests.map((request) => ({ kind: "command" as const, data: encoded(release, request) }));
  const all = [first, ...commands].map(({ kind, data }, at) => {
    return { index: (at + 1) as LogIndex, term: 1 as Term, kind, data };
  });
  const transactions = Array.from({ length: Math.ceil(all.length / perTransaction) }, (_, at) => {
    const entries = all.slice(at * perTransaction, (at + 1) * perTransaction);
    return { entries, told: witness.tell(entries) };
  });
  const { sha256 } = log.writeSnapshot(join(place, "snapshot"));
  log.close();
  return { transactions, snapshotSha256: sha256 };
}

const root = mkdtempSync(join(tmpdir(), "guacamole-record-"));
try {
  const release = await loadRelease<Release>(FIRST_RELEASE, join(root, "release"), MODULES);
  const fixtures = join(ROOT, "test/fixtures/release-0.2.0");
  mkdirSync(fixtures, { recursive: true });
  for (const [name, life] of Object.entries(livesOfFirstRelease())) {
    const place = join(root, name);
    mkdirSync(place);
    const packed = Bun.zstdCompressSync(writeRecordedLog(record(release, place, life)), { level: 19 });
    writeFileSync(join(fixtures, `${name}.zst`), packed);
    process.stdout.write(`${name}: ${life.requests.length} commands, ${packed.byteLength} bytes\n`);
  }
} finally {
  rmSync(root, { recursive: true, force: true });
}
