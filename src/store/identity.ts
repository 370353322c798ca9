/**
 * Stores and checks a database's identity, which says to which member of which cluster the database belongs.
 * The identity is first written when the member forms or joins a cluster. It shares one transaction with the
 * initial contents of the database, and the marker file (`marker.ts`) is written right after that
 * transaction.
 */

import { existsSync, statSync } from "node:fs";
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import type { Entry } from "../raft/engine/message.ts";
import { openDatabase, runInTransaction, type StoreDatabase } from "./database.ts";
import { initializeLog } from "./log-rows.ts";
import { type MemberMarker, markerPathOf, readMarker, writeMarker } from "./marker.ts";
import { rowChecksum } from "./row-checksum.ts";
import { raftIdentity } from "./schema.ts";
import { SqliteLogStore } from "./sqlite-log-store.ts";
import type { StateMachineRules } from "./state-machine.ts";
import { REJOIN_REMEDY, StoreError } from "./store-error.ts";

/**
 * The address of another member, for use while the Raft log does not contain that member's current address.
 */
export interface KnownPeer {
  readonly id: MemberId;
  /** The `host:port` of the member's peer transport. */
  readonly address: string;
  /**
   * The member's address in the Raft log, if an operator has reported that the member has moved away from it.
   * `address` is then used until the log has a different address. If absent, `address` is used only while
   * this member is joining and the log has no address for the peer.
   */
  readonly insteadOf?: string;
}

export interface StoreIdentity extends MemberMarker {
  /**
   * The member may not campaign before this index is committed. It is 0 unless the member joined an existing
   * group.
   */
  readonly promotableFrom: LogIndex;
  readonly peers: readonly KnownPeer[];
  /**
   * The number of recoveries, each of which created a new Raft group from what remained of the previous one.
   */
  readonly recoveryEpoch: number;
}

/**
 * Returns the identity of the member in this data directory, or null if it has none yet. This function opens
 * the database for a moment, so call it before the Raft worker starts.
 *
 * @throws {StoreError} if the marker file names a member but the database has no identity, or if the two
 * identities differ.
 */
export function loadIdentity(databasePath: string): StoreIdentity | null {
  const markerPath = markerPathOf(databasePath);
  const marker = readMarker(markerPath);
  const isEmpty = !existsSync(databasePath) || statSync(databasePath).size === 0;
  if (isEmpty) {
    if (marker === null) return null;
    throw lostDatabaseError(databasePath, markerPath, marker);
  }
  const database = openDatabase(databasePath);
  try {
    return verifyIdentity(database);
  } finally {
    database.close();
  }
}

/**
 * Returns the identity of an open database, after comparing it with the marker file. A crash between the two
 * writes leaves the marker file missing or outdated, in which case this function writes it.
 *
 * @throws {StoreError} in the same cases as `loadIdentity`.
 */
export function verifyIdentity(database: StoreDatabase): StoreIdentity | null {
  const markerPath = markerPathOf(database.path);
  const marker = readMarker(markerPath);
  const identity = readIdentity(database);
  if (identity === null) {
    if (marker === null) return null;
    throw lostDatabaseError(database.path, markerPath, marker);
  }
  if (marker === null || isRecoveryInterrupted(marker, identity)) {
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

export interface NewClusterStoreInput {
  readonly databasePath: string;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The first two log entries, both of term 1: the configuration with one voter, and the `form` command. */
  readonly entries: readonly Entry[];
  readonly rules: StateMachineRules;
}

/**
 * Creates the database of the first member of a new cluster. The member is the only voter, so its first
 * entries are committed by definition, and the cluster state exists on return.
 *
 * @throws {StoreError} if the data directory already belongs to a member.
 */
export function createStoreForNewCluster(input: NewClusterStoreInput): StoreIdentity {
  const identity: StoreIdentity = {
    clusterId: input.clusterId,
    memberId: input.memberId,
    origin: "form",
    promotableFrom: 0 as LogIndex,
    peers: [],
    recoveryEpoch: 0,
  };
  initializeStore(input.databasePath, identity, (database) => {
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

export interface JoinStoreInput {
  readonly databasePath: string;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /**
   * The applied index of the member that admitted this member, right after the admission. This member replays
   * the configurations up to that index, but does not campaign until the index is committed.
   */
  readonly promotableFrom: LogIndex;
  readonly peers: readonly KnownPeer[];
  /**
   * The number of recoveries of the group that the member joins. If absent, the group was never recovered.
   */
  readonly recoveryEpoch?: number;
}

/**
 * Creates the database of a member that joins an existing cluster. Its log is empty, and the leader fills it.
 *
 * @throws {StoreError} if the data directory already belongs to a member.
 */
export function joinStore(input: JoinStoreInput): StoreIdentity {
  const { databasePath, recoveryEpoch = 0, ...rest } = input;
  const identity: StoreIdentity = { ...rest, origin: "join", recoveryEpoch };
  initializeStore(databasePath, identity, null);
  return identity;
}

/**
 * Writes the identity into an empty database, in one transaction with an empty log and everything that `fill`
 * adds. Then writes the marker file.
 *
 * @throws {StoreError} if the data directory already belongs to a member, or if the disk is full.
 */
export function initializeStore(
  path: string,
  identity: StoreIdentity,
  fill: ((database: StoreDatabase) => void) | null,
): void {
  const existingIdentity = loadIdentity(path);
  if (existingIdentity !== null) {
    throw new StoreError(
      `${path} already belongs to member ${existingIdentity.memberId} of cluster ${existingIdentity.clusterId}: a new member needs an empty data-dir (guacamole's own, not PostgreSQL's)`,
    );
  }
  const database = openDatabase(path);
  try {
    runInTransaction(database, () => {
      writeIdentity(database, identity);
      initializeLog(database);
      fill?.(database);
    });
    writeMarker(markerPathOf(path), markerOf(identity));
  } finally {
    database.close();
  }
}

/**
 * Records in a stopped member's database at which addresses the member will contact other members after its
 * next start.
 *
 * @throws {StoreError} if the database belongs to no member, or disagrees with its marker file.
 */
export function recordPeerAddresses(databasePath: string, peers: readonly KnownPeer[]): void {
  const database = openDatabase(databasePath);
  try {
    const identity = verifyIdentity(database);
    if (identity === null) throw new StoreError(`${databasePath} belongs to no member`);
    const mergedPeers = mergePeers(identity.peers, peers);
    runInTransaction(database, () => writeIdentity(database, { ...identity, peers: mergedPeers }));
  } finally {
    database.close();
  }
}

/**
 * Merges two lists of peer addresses. An entry of `peers` replaces the previously known entry for the same
 * member.
 */
export function mergePeers(
  knownPeers: readonly KnownPeer[],
  peers: readonly KnownPeer[],
): readonly KnownPeer[] {
  const updatedIds = new Set(peers.map(({ id }) => id));
  return [...knownPeers.filter(({ id }) => !updatedIds.has(id)), ...peers];
}

/** Writes the identity in the caller's transaction. The caller must write the marker file. */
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

/** Reads the identity from the database, without any check. Returns null if the database has none. */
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

/**
 * Checks whether the marker file stems from a recovery that a crash interrupted. The database then has either
 * the old or the new cluster id, depending on whether the recovery's transaction was committed, and is right
 * in both cases.
 */
function isRecoveryInterrupted(marker: MemberMarker, identity: StoreIdentity): boolean {
  const { recoveringTo, clusterId, memberId } = marker;
  if (recoveringTo === undefined || memberId !== identity.memberId) return false;
  return identity.clusterId === recoveringTo || identity.clusterId === clusterId;
}

/** Returns the contents of the marker file for a database with this identity. */
export function markerOf({ clusterId, memberId, origin }: StoreIdentity): MemberMarker {
  return { clusterId, memberId, origin };
}

function lostDatabaseError(databasePath: string, markerPath: string, marker: MemberMarker): StoreError {
  return new StoreError(
    `${markerPath} says that this is member ${marker.memberId} of cluster ${marker.clusterId}, but ${databasePath} is empty or gone: its Raft log and votes are lost, so it must not take part again. Put the database back, or ${REJOIN_REMEDY}`,
  );
}
