/**
 * Computes one hash for each applied entry. The hash covers everything that the entry did, and is chained to
 * the previous hash. Two members with the same hash at the same index have applied the same changes, so
 * comparing hashes finds a member whose state differs.
 *
 * The chain starts at the entry that forms the cluster, with a hash of the whole cluster state.
 */

import type { LogIndex } from "../base/ids.ts";
import type { StateHash } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Entry } from "../raft/engine/message.ts";

/**
 * A top-level field of the cluster state: the field's name, and its value as JSON. The JSON is null if an
 * entry has removed the field.
 */
export type StateFieldJson = readonly [name: string, json: string | null];

/**
 * The number of recent hashes that are retained. Members are rarely at exactly the same index, so comparing
 * them needs the hashes of earlier indexes too.
 */
export const RECENT_HASHES_MAX = 1024;

export class StateHashChain {
  #hash: Uint8Array | null;
  #index: LogIndex;
  readonly #recentHashes: (Uint8Array | undefined)[] = new Array<undefined>(RECENT_HASHES_MAX).fill(
    undefined,
  );
  readonly #hasher = new Bun.CryptoHasher("sha256");

  constructor(index: LogIndex, hash: Uint8Array | null) {
    this.#index = index;
    this.#hash = hash;
    this.#recordRecentHash();
  }

  get isRunning(): boolean {
    return this.#hash !== null;
  }

  /** The latest hash, in the form in which it is stored beside the applied index. */
  get bytes(): Uint8Array | null {
    return this.#hash;
  }

  get latest(): StateHash | null {
    return this.#hash === null ? null : { index: this.#index, hash: hexadecimal(this.#hash) };
  }

  /**
   * Returns the hash after the entry `index`, in hexadecimal. Returns null if that entry is not applied yet,
   * or if its hash is too old or dates from before this process loaded the state.
   */
  at(index: LogIndex): string | null {
    if (this.#hash === null || index > this.#index || index <= this.#index - RECENT_HASHES_MAX) return null;
    const hash = this.#recentHashes[index % RECENT_HASHES_MAX];
    return hash === undefined ? null : hexadecimal(hash);
  }

  /**
   * Starts the chain with a hash of `parts`, which are all top-level fields of the cluster state after
   * `entry`. While there is no cluster state, only the index advances.
   */
  start(entry: Entry, state: ClusterState | null, parts: () => readonly StateFieldJson[]): void {
    this.#index = entry.index;
    if (state === null) return;
    this.#hash = this.#hasher.update(joinLines(["begin", ...formatFieldsForHash(parts())])).digest();
    this.#recordRecentHash();
  }

  /**
   * Extends the chain by an entry that was applied.
   *
   * @param texts the entry's reply and its events, each as JSON.
   */
  advance(entry: Entry, texts: readonly string[], changedParts: readonly StateFieldJson[]): void {
    if (this.#hash === null) return;
    this.#hash = this.#hasher
      .update(this.#hash)
      .update(
        joinLines([
          `${entry.index} ${entry.term} ${entry.kind}`,
          ...texts,
          ...formatFieldsForHash(changedParts),
        ]),
      )
      .digest();
    this.#index = entry.index;
    this.#recordRecentHash();
  }

  #recordRecentHash(): void {
    if (this.#hash !== null) this.#recentHashes[this.#index % RECENT_HASHES_MAX] = this.#hash;
  }
}

/**
 * Caches the JSON text of each top-level field of the cluster state, so that unchanged fields are not
 * serialised again.
 */
export class StateJsonCache {
  #state: ClusterState | null = null;
  readonly #jsonByField = new Map<string, string>();

  constructor(state: ClusterState | null) {
    this.replace(state);
  }

  /**
   * Updates the cache to a new cluster state. Returns the changed top-level fields as JSON, sorted by name.
   */
  replace(state: ClusterState | null): readonly StateFieldJson[] {
    if (state === this.#state) return [];
    const before = (this.#state ?? {}) as Readonly<Record<string, unknown>>;
    const after = (state ?? {}) as Readonly<Record<string, unknown>>;
    const changedParts: StateFieldJson[] = [];
    for (const [name, value] of Object.entries(after)) {
      if (value === before[name] && this.#jsonByField.has(name)) continue;
      const json = JSON.stringify(value) as string | undefined;
      if (json === this.#jsonByField.get(name)) continue;
      if (json === undefined) this.#jsonByField.delete(name);
      else this.#jsonByField.set(name, json);
      changedParts.push([name, json ?? null]);
    }
    for (const name of this.#jsonByField.keys()) {
      if (name in after) continue;
      this.#jsonByField.delete(name);
      changedParts.push([name, null]);
    }
    this.#state = state;
    return changedParts.sort(byName);
  }

  /** All top-level fields of the cluster state, sorted by name. */
  get fields(): readonly StateFieldJson[] {
    return [...this.#jsonByField].sort(byName);
  }
}

/** Joins the fields into the text of one JSON object, in the given order. */
export function joinFieldsAsJson(parts: readonly StateFieldJson[]): string {
  return `{${parts.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

function formatFieldsForHash(parts: readonly StateFieldJson[]): readonly string[] {
  return parts.map(([name, json]) => `${name} ${json ?? "is gone"}`);
}

/**
 * Joins the texts into the input of a hash, one per line. The texts contain no line breaks, so two different
 * lists never give the same input.
 */
function joinLines(texts: readonly string[]): string {
  return `${texts.join("\n")}\n`;
}

function byName(a: StateFieldJson, b: StateFieldJson): number {
  return a[0] < b[0] ? -1 : 1;
}

function hexadecimal(hash: Uint8Array): string {
  return Buffer.from(hash).toString("hex");
}
