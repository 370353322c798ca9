/**
 * Gives a database its identity, once: when the member forms or joins a cluster. Everything that belongs to the start is one
 * transaction, and the marker beside the database is written right after it.
 */

import { existsSync, statSync } from "node:fs";
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import type { Entry } from "../raft/engine/message.ts";
import { openDatabase, type StoreDatabase, transactOnce } from "./database.ts";
import { beginLog } from "./log-rows.ts";
import { type Marker, markerPathOf, readMarker, writeMarker } from "./marker.ts";
import { rowChecksum } from "./row-checksum.ts";
import { raftIdentity } from "./schema.ts";
import { SqliteLogStore } from "./sqlite-log-store.ts";
import type { Rules } from "./state-machine.ts";
import { REJOIN, StoreError } from "./store-error.ts";

/** A member that can be reached before the log contains its address. */
export interface KnownPeer {
  readonly id: MemberId;
  /** host:port of its peer transport. */
  readonly address: string;
  /**
   * An operator said that the member has moved away from this address, which is the one in the log. So `address` is used until the log
   * has another one. Absent: the log wins as soon as it has any address.
   */
  readonly insteadOf?: string;
}

export interface StoreIdentity extends Marker {
  readonly promotableFrom: LogIndex;
  readonly peers: readonly KnownPeer[];
  /** How often a new group was made of the rest of an old one. */
  readonly recoveryEpoch: number;
}

/**
 * The identity of this data directory. Null: it has none yet. This opens the database for a moment, so call it before the worker
 * starts.
 *
 * @throws {StoreError} if the marker says that there was a member and the database does not know it, or if the two disagree.
 */
export function loadIdentity(databasePath: string): StoreIdentity | null {
  const markerPath = markerPathOf(databasePath);
  const marker = readMarker(markerPath);
  const isEmpty = !existsSync(databasePath) || statSync(databasePath).size === 0;
  if (isEmpty) {
    if (marker === null) return null;
    throw forgotten(databasePath, markerPath, marker);
  }
  const database = openDatabase(databasePath);
  try {
    return verifyIdentity(database);
  } finally {
    database.close();
  }
}

/**
 * The identity of an open database, compared with the marker. After a crash between the two writes the marker is missing, and is
 * written now.
 *
 * @throws {StoreError} see `loadIdentity`.
 */
export function verifyIdentity(database: StoreDatabase): StoreIdentity | null {
  const markerPath = markerPathOf(database.path);
  const marker = readMarker(markerPath);
  const identity = readIdentity(database);
  if (identity === null) {
    if (marker === null) return null;
    throw forgotten(database.path, markerPath, marker);
  }
  if (marker === null || isRecoveryCut(marker, identity)) {
    writeMarker(markerPath, markerOf(identity));
  } else if (marker.clusterId !== identity.clusterId) {
    throw new StoreError(
      `${database.path} belongs to cluster ${identity.clusterId}, but ${markerPath} says cluster ${marker.clusterId}: the database was taken from another cluster. Put the right one back`,
    );
  } else if (marker.memberId !== identity.memberId) {
    throw new StoreError(
      `${database.path} belongs to member ${identity.memberId}, but ${markerPath} says member ${marker.memberId}: the database was copied from another member. Put the right one back, or empty guacamole's own data-dir (not PostgreSQL's) and join as a new member`,
    );
  }
  return identity;
}

export interface FormInput {
  readonly databasePath: string;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The configuration with one voter, and the command `form`, both of term 1. */
  readonly entries: readonly Entry[];
  readonly rules: Rules;
}

/**
 * Makes this the first member of a new cluster. With only one voter its first entries are committed by definition, so the state exists
 * on return.
 *
 * @throws {StoreError} if the data directory has a member already.
 */
export function formStore(input: FormInput): StoreIdentity {
  const identity: StoreIdentity = {
    clusterId: input.clusterId,
    memberId: input.memberId,
    origin: "form",
    promotableFrom: 0 as LogIndex,
    peers: [],
    recoveryEpoch: 0,
  };
  beginStore(input.databasePath, identity, (database) => {
    const last = input.entries.at(-1);
    if (last === undefined) throw new StoreError("a control plane is formed with at least its configuration");
    const store = new SqliteLogStore(database, input.rules, "beginning");
    store.commit({
      snapshot: null,
      entries: input.entries,
      hard: { term: last.term, vote: null, commit: last.index },
      committed: input.entries,
      mustSync: true,
    });
  });
  return identity;
}

export interface JoinInput {
  readonly databasePath: string;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The leader's last index when it admitted this member. Older configurations are replayed, but not followed. */
  readonly promotableFrom: LogIndex;
  readonly peers: readonly KnownPeer[];
  /** Of the group that the member joins. Absent: it was never recovered. */
  readonly recoveryEpoch?: number;
}

/**
 * Makes this a member of an existing cluster, with an empty log that the leader fills.
 *
 * @throws {StoreError} if the data directory has a member already.
 */
export function joinStore(input: JoinInput): StoreIdentity {
  const { databasePath, recoveryEpoch = 0, ...rest } = input;
  const identity: StoreIdentity = { ...rest, origin: "join", recoveryEpoch };
  beginStore(databasePath, identity, null);
  return identity;
}

/**
 * Gives an empty database its identity, together with everything that `fill` adds, in one transaction.
 *
 * @throws {StoreError} if the data directory has a member already, or the disk is full.
 */
export function beginStore(
  path: string,
  identity: StoreIdentity,
  fill: ((database: StoreDatabase) => void) | null,
): void {
  const before = loadIdentity(path);
  if (before !== null) {
    throw new StoreError(
      `${path} already belongs to member ${before.memberId} of cluster ${before.clusterId}: a new member needs an empty data-dir (guacamole's own, not PostgreSQL's)`,
    );
  }
  const database = openDatabase(path);
  try {
    transactOnce(database, () => {
      writeIdentity(database, identity);
      beginLog(database);
      fill?.(database);
    });
    writeMarker(markerPathOf(path), markerOf(identity));
  } finally {
    database.close();
  }
}

/**
 * Stores where a stopped member looks for others at its next start.
 *
 * @throws {StoreError} if there is no member here, or its files disagree.
 */
export function keepPeers(databasePath: string, peers: readonly KnownPeer[]): void {
  const database = openDatabase(databasePath);
  try {
    const identity = verifyIdentity(database);
    if (identity === null) throw new StoreError(`${databasePath} belongs to no member`);
    const known = withPeers(identity.peers, peers);
    transactOnce(database, () => writeIdentity(database, { ...identity, peers: known }));
  } finally {
    database.close();
  }
}

/** What is newly known of a member replaces what was known before. */
export function withPeers(known: readonly KnownPeer[], peers: readonly KnownPeer[]): readonly KnownPeer[] {
  const renewed = new Set(peers.map(({ id }) => id));
  return [...known.filter(({ id }) => !renewed.has(id)), ...peers];
}

/** Writes the identity in the caller's transaction. The caller must write the marker. */
export function writeIdentity({ drizzle }: StoreDatabase, identity: StoreIdentity): void {
  const { clusterId, memberId, origin, promotableFrom, recoveryEpoch } = identity;
  const peers = JSON.stringify(identity.peers);
  const checksum = rowChecksum(
    "raft_identity",
    clusterId,
    memberId,
    origin,
    promotableFrom,
    peers,
    recoveryEpoch,
  );
  const row = { clusterId, memberId, origin, promotableFrom, peers, recoveryEpoch, checksum };
  drizzle
    .insert(raftIdentity)
    .values({ id: 0, ...row })
    .onConflictDoUpdate({ target: raftIdentity.id, set: row })
    .run();
}

/** The identity in the database, without any check. */
export function readIdentity(database: StoreDatabase): StoreIdentity | null {
  const row = database.drizzle.select().from(raftIdentity).get();
  if (row === undefined) return null;
  return {
    clusterId: row.clusterId as ClusterId,
    memberId: row.memberId as MemberId,
    origin: row.origin,
    promotableFrom: row.promotableFrom as LogIndex,
    peers: parseJson(row.peers) as readonly KnownPeer[],
    recoveryEpoch: row.recoveryEpoch,
  };
}

/** After a crash during a recovery: the database shows whether the transaction has happened. */
function isRecoveryCut(marker: Marker, identity: StoreIdentity): boolean {
  const { recoveringTo, clusterId, memberId } = marker;
  if (recoveringTo === undefined || memberId !== identity.memberId) return false;
  return identity.clusterId === recoveringTo || identity.clusterId === clusterId;
}

/** The marker for a database with this identity. */
export function markerOf({ clusterId, memberId, origin }: StoreIdentity): Marker {
  return { clusterId, memberId, origin };
}

function forgotten(databasePath: string, markerPath: string, marker: Marker): StoreError {
  return new StoreError(
    `${markerPath} says that this is member ${marker.memberId} of cluster ${marker.clusterId}, but ${databasePath} is empty or gone: its Raft log and votes are lost, so it must not take part again. Put the database back, or ${REJOIN}`,
  );
}
