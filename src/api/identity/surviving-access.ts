/** Names the access that a token's holder has created, and that outlives the token's revocation. */

import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { listText } from "../http/phrases.ts";

/** The notices are sent in a header, so their length is limited. */
const TOKENS_NAMED_MAX = 20;

/** Returns notices on the tokens and break-glass access that stem from a token, also through other tokens. */
export function noticesOnSurvivingAccess(state: ClusterState, revokedId: string, wallMs: number): string[] {
  const creators = new Set([revokedId]);
  // Tokens are stored in the order of their creation, so a token's creator comes before it.
  for (const { id, by } of state.tokens) if (by !== undefined && creators.has(by)) creators.add(id);
  const tokens = state.tokens.filter((token) => creators.has(token.id) && !isExpired(token, wallMs));
  const names = tokens.slice(0, TOKENS_NAMED_MAX).map(({ id, name }) => name ?? id);
  const grants = (state.breakGlass ?? []).filter(({ by, ended }) => ended === null && creators.has(by));
  const notices: string[] = [];
  if (tokens.length > 0)
    notices.push(
      `These tokens stem from the revoked one, and stay valid: ${listText(names.join(", "), tokens.length - names.length)}. 'guacamole token revoke NAME' revokes each.`,
    );
  if (grants.length > 0)
    notices.push(
      `This break-glass access stems from the revoked token, and has not ended: ${grants.map(({ id }) => id).join(", ")}. 'guacamole break-glass revoke ID' ends it.`,
    );
  return notices;
}
