/**
 * Tracks which shared secrets are used up. A secret that the spec files of two sites share creates only one
 * link (`roadmap/0015-automatic-initialization.md`). It is spent once it has created that link. It is also
 * spent when an operator removes a link while the file has the secret, because a stolen site has the file
 * too.
 */
import type { ClusterState } from "../state.ts";

const SPENT_HASHES_MAX = 200;

/** Checks whether the secret with this hash is spent, so that it cannot link a site any more. */
export function isSecretSpent({ spentLinkHashes = [] }: ClusterState, hash: string): boolean {
  return spentLinkHashes.includes(hash);
}

/**
 * Records the secrets with these hashes as spent. Returns the same state object if all of them already are.
 */
export function withSpentSecrets(state: ClusterState, hashes: readonly string[] = []): ClusterState {
  if (hashes.every((hash) => isSecretSpent(state, hash))) return state;
  const all = new Set([...(state.spentLinkHashes ?? []), ...hashes]);
  return { ...state, spentLinkHashes: [...all].slice(-SPENT_HASHES_MAX) };
}
