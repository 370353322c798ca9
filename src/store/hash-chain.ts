/**
 * The hash chain over the Raft log. Each row's hash includes the previous row's hash, so any damage to the
 * log is found when the member starts.
 */
import type { Entry } from "../raft/engine/message.ts";

/** The hash that precedes the first entry of a log that was never compacted. */
export const CHAIN_START: Uint8Array = new Uint8Array(32);

// One hasher is reused, because creating a hasher takes longer than hashing a small entry. `digest` resets
// the hasher.
const hasher = new Bun.CryptoHasher("sha256");
const indexAndTerm = new DataView(new ArrayBuffer(16));
const indexAndTermBytes = new Uint8Array(indexAndTerm.buffer);

/** Returns the chain hash of `entry`, given the chain hash `previous` of the row before it. */
export function chainHash(previous: Uint8Array, entry: Entry): Uint8Array {
  indexAndTerm.setFloat64(0, entry.index);
  indexAndTerm.setFloat64(8, entry.term);
  return hasher
    .update(previous)
    .update(indexAndTermBytes)
    .update(`${entry.kind}:`)
    .update(entry.data)
    .digest();
}
