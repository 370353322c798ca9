/** Says what the revocation of an admin token has done to the join and link tokens that nobody had used. */
import type { Change } from "../../cluster/command.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** Returns the notices for a change, from the states before and after it. Other changes have none. */
export function describeUnusedTokens(
  before: ClusterState,
  after: ClusterState,
  change: Change,
  wallMs: number,
): readonly string[] {
  if (change.kind !== "revoke-token") return [];
  if (before.tokens.find(({ id }) => id === change.tokenId)?.scope !== "admin") return [];
  const unused = before.joinTokens.filter(
    ({ usedBy, expiresAtMs }) => usedBy === null && expiresAtMs > wallMs,
  );
  const ended = unused.filter(({ id }) => after.joinTokens.every((each) => each.id !== id));
  const notices: string[] = [];
  if (ended.length > 0)
    notices.push(
      `${ended.length === 1 ? "An unused join token has" : `${ended.length} unused join tokens have`} ended too. 'guacamole member add' creates another.`,
    );
  if (before.link?.other === null && after.link?.id !== before.link.id)
    notices.push("The unused link token has ended too. 'guacamole site link' creates another.");
  return notices;
}
