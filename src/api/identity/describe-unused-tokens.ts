/** Says what the revocation of an admin token has done to the join and link tokens that nobody had used. */
import type { Change } from "../../cluster/command.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { toInstant } from "../http/instant.ts";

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
  const valid = unused.filter(({ id }) =>
    after.joinTokens.some((each) => each.id === id && each.usedBy === null),
  );
  const notices: string[] = [];
  if (ended.length > 0)
    notices.push(
      `${ended.length === 1 ? "An unused join token has" : `${ended.length} unused join tokens have`} ended too. 'guacamole member add' creates another.`,
    );
  if (valid.length > 0)
    notices.push(
      `Unused join tokens stay valid until ${toInstant(Math.max(...valid.map(({ expiresAtMs }) => expiresAtMs)))}, because the cluster's upgrade is not finished. After 'guacamole upgrade finish', revoking any admin token ends them.`,
    );
  if (before.link?.other !== null) return notices;
  if (after.link?.id !== before.link.id)
    notices.push("The unused link token has ended too. 'guacamole site link' creates another.");
  else if (after.link.other === null)
    notices.push(
      "The unused link token stays valid, because the cluster's upgrade is not finished. 'guacamole site unlink' ends it.",
    );
  return notices;
}
