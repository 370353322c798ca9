/**
 * The file format of Raft snapshots, which has one JSON text per line. The first line is the header, the last
 * line has the SHA-256 of all other lines, and between them are the rows of the state machine. The same state
 * gives the same bytes on every member, so one member can continue a transfer that another member has
 * started.
 *
 * The same code reads a file twice: first to verify it, and then to install it.
 */

import { closeSync, openSync, readSync, statSync } from "node:fs";
import type { ClusterId, LogIndex, Term } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { nullOnError } from "../base/on-error.ts";
import { writeDurably } from "../disk/durable-file.ts";
import type { ClusterConfig, IndexedConfig, SnapshotMeta } from "../raft/engine/message.ts";
import type { SnapshotRecord } from "./snapshot-rows.ts";
import { StoreError } from "./store-error.ts";

const FORMAT = "guacamole-snapshot";
/**
 * The version of the file format. A reader refuses newer versions, because it must not ignore data that it
 * does not understand.
 */
const FORMAT_VERSION = 1;

const CHUNK_BYTES = 256 * 1024;

/** The description of a complete snapshot file. */
export interface SnapshotFile {
  readonly path: string;
  readonly meta: SnapshotMeta;
  readonly clusterId: ClusterId;
  readonly bytes: number;
  /** The SHA-256 of the whole file, in hexadecimal. */
  readonly sha256: string;
}

export interface SnapshotHeader {
  readonly clusterId: string;
  readonly index: LogIndex;
  readonly term: Term;
  readonly config: IndexedConfig;
  /** The chain hash of the log entry at `index`, in hexadecimal. */
  readonly chain: string;
  /**
   * The hash of the state machine at `index`, in hexadecimal (see `state-hash.ts`). Null if the cluster state
   * does not exist yet.
   */
  readonly stateHash: string | null;
}

/** The last line of a snapshot file: the number of rows, and the SHA-256 of all earlier lines. */
interface Trailer {
  readonly records: number;
  readonly sha256: string;
}

/** Writes a snapshot file atomically, so that `path` never holds a partial snapshot. */
export function writeSnapshotFile(
  path: string,
  header: SnapshotHeader,
  records: Iterable<SnapshotRecord>,
): SnapshotFile {
  const contentHasher = new Bun.CryptoHasher("sha256");
  const fileHasher = new Bun.CryptoHasher("sha256");
  let bytes = 0;
  writeDurably(path, (write) => {
    let bufferedLines: string[] = [];
    let bufferedLength = 0;
    const flush = () => {
      const chunk = Buffer.from(bufferedLines.join(""));
      bufferedLines = [];
      bufferedLength = 0;
      contentHasher.update(chunk);
      fileHasher.update(chunk);
      bytes += chunk.byteLength;
      write(chunk);
    };
    const line = (value: unknown) => {
      const text = `${JSON.stringify(value)}\n`;
      bufferedLines.push(text);
      bufferedLength += text.length;
      if (bufferedLength >= CHUNK_BYTES) flush();
    };
    line({ format: FORMAT, version: FORMAT_VERSION, ...header });
    let count = 0;
    for (const record of records) {
      line(record);
      count += 1;
    }
    flush();
    const trailer: Trailer = { records: count, sha256: contentHasher.digest("hex") };
    line(trailer);
    flush();
  });
  return snapshotFileOf(path, header, bytes, fileHasher.digest("hex"));
}

/**
 * Verifies a snapshot file by reading it from start to end.
 *
 * @param clusterId the cluster to which the snapshot must belong, or null to accept any cluster.
 * @throws {StoreError} if the file is not a snapshot, is damaged, belongs to another cluster, or was written
 * by a newer version.
 */
export function verifySnapshot(path: string, clusterId: ClusterId | null): SnapshotFile {
  const fileHasher = new Bun.CryptoHasher("sha256");
  const { header, records } = readSnapshot(path, clusterId, (chunk) => fileHasher.update(chunk));
  while (records.next().done !== true);
  return snapshotFileOf(path, header, statSync(path).size, fileHasher.digest("hex"));
}

/**
 * Returns a snapshot's header, and a generator of its rows. The checksum is verified only after the last row,
 * so the caller must not commit anything before the generator is done.
 *
 * @throws {StoreError} in the same cases as `verifySnapshot`. The generator throws the errors of the rows and
 * the checksum when it reaches them.
 */
export function readSnapshot(
  path: string,
  clusterId: string | null,
  onChunk: (chunk: Uint8Array) => void = () => undefined,
): { readonly header: SnapshotHeader; readonly records: Generator<SnapshotRecord> } {
  const lines = readLines(path, onChunk);
  try {
    const line = lines.next().value ?? new Uint8Array();
    const header = headerOf(path, line);
    if (clusterId !== null && header.clusterId !== clusterId) {
      throw new StoreError(
        `the snapshot ${path} is of cluster ${header.clusterId}, not of ${clusterId}: take one of the right cluster`,
      );
    }
    return { header, records: recordsOf(path, lines, new Bun.CryptoHasher("sha256").update(line)) };
  } catch (error) {
    // No caller will read the remaining lines, so the generator is finished, which closes the file.
    lines.return(undefined);
    throw error;
  }
}

function* recordsOf(
  path: string,
  lines: Generator<Uint8Array, undefined>,
  hasher: Bun.CryptoHasher,
): Generator<SnapshotRecord, undefined> {
  let count = 0;
  for (const line of lines) {
    const value = parseLine(line);
    if (Array.isArray(value)) {
      hasher.update(line);
      if (!isSnapshotRecord(value)) throw damagedSnapshotError(path, "it holds a row of an unknown form");
      count += 1;
      yield value;
      continue;
    }
    const { records, sha256 } = (value ?? {}) as Partial<Trailer>;
    if (sha256 !== hasher.digest("hex"))
      throw damagedSnapshotError(path, "its contents do not match its checksum");
    if (records !== count) throw damagedSnapshotError(path, "rows are missing");
    if (lines.next().done !== true) throw damagedSnapshotError(path, "something follows its end");
    return;
  }
  throw damagedSnapshotError(path, "its end is missing");
}

function headerOf(path: string, line: Uint8Array): SnapshotHeader {
  const value = parseLine(line) as (Partial<SnapshotHeader> & { format?: unknown; version?: unknown }) | null;
  if (value === null || value.format !== FORMAT || typeof value.version !== "number")
    throw new StoreError(`${path} is not a snapshot of guacamole`);
  if (value.version > FORMAT_VERSION) {
    throw new StoreError(
      `the snapshot ${path} was written by a newer version of guacamole (format ${value.version}, this version reads ${FORMAT_VERSION}): use that version or a later one`,
    );
  }
  const { clusterId, index, term, config, chain, stateHash } = value;
  const isValid =
    typeof clusterId === "string" &&
    Number.isSafeInteger(index) &&
    Number.isSafeInteger(term) &&
    isIndexedConfig(config) &&
    typeof chain === "string" &&
    /^[0-9a-f]{64}$/.test(chain) &&
    (stateHash === null || (typeof stateHash === "string" && /^[0-9a-f]{64}$/.test(stateHash)));
  if (!isValid) throw damagedSnapshotError(path, "its first line is not whole");
  return { clusterId, index: index as LogIndex, term: term as Term, config, chain, stateHash };
}

function isIndexedConfig(value: unknown): value is IndexedConfig {
  if (typeof value !== "object" || value === null) return false;
  const { index, config } = value as Partial<IndexedConfig>;
  const { voters, outgoing, learners, learnersNext } = (config ?? {}) as Partial<ClusterConfig>;
  return Number.isSafeInteger(index) && [voters, outgoing, learners, learnersNext].every(Array.isArray);
}

/** The types of the fields of each kind of record. */
const RECORD_FIELD_TYPES: Readonly<Record<SnapshotRecord[0], readonly string[]>> = {
  state: ["string"],
  event: ["number", "string"],
  reply: ["number", "string", "string"],
  session: ["string", "number", "number"],
  "session-reply": ["string", "number", "string"],
};

function isSnapshotRecord(value: readonly unknown[]): value is SnapshotRecord {
  const [kind, ...fields] = value;
  const fieldTypes =
    typeof kind === "string" && Object.hasOwn(RECORD_FIELD_TYPES, kind)
      ? RECORD_FIELD_TYPES[kind as SnapshotRecord[0]]
      : null;
  return (
    fieldTypes !== null &&
    fieldTypes.length === fields.length &&
    fieldTypes.every((type, at) => typeof fields[at] === type)
  );
}

/**
 * Yields each line of the file with its line break. A last line without a line break means that the file is
 * truncated, and throws.
 */
function* readLines(path: string, onChunk: (chunk: Uint8Array) => void): Generator<Uint8Array, undefined> {
  const file = openToRead(path);
  try {
    let partialLine: Uint8Array[] = [];
    for (;;) {
      const chunk = Buffer.alloc(CHUNK_BYTES);
      const length = readSync(file, chunk, 0, CHUNK_BYTES, null);
      if (length === 0) break;
      onChunk(chunk.subarray(0, length));
      let start = 0;
      for (;;) {
        const end = chunk.subarray(0, length).indexOf(0x0a, start);
        if (end < 0) break;
        yield Buffer.concat([...partialLine, chunk.subarray(start, end + 1)]);
        partialLine = [];
        start = end + 1;
      }
      if (start < length) partialLine.push(chunk.subarray(start, length));
    }
    if (partialLine.length > 0) throw damagedSnapshotError(path, "its end is missing");
  } finally {
    closeSync(file);
  }
}

function openToRead(path: string): number {
  try {
    return openSync(path, "r");
  } catch (error) {
    const reason = messageOf(error);
    throw new StoreError(`cannot read the snapshot ${path}: ${reason}`, { cause: error });
  }
}

function parseLine(line: Uint8Array): unknown {
  // If the line is not JSON, the caller decides which error to report.
  return nullOnError(() => JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(line)));
}

function damagedSnapshotError(path: string, what: string): StoreError {
  return new StoreError(`the snapshot ${path} is damaged: ${what}. Fetch or make it again`);
}

function snapshotFileOf(path: string, header: SnapshotHeader, bytes: number, sha256: string): SnapshotFile {
  const { clusterId, index, term, config } = header;
  return { path, meta: { index, term, config }, clusterId: clusterId as ClusterId, bytes, sha256 };
}
