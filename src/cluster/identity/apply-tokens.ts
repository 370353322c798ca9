/** Applies the commands that create and revoke API tokens, and that record a token's last use. */
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ApiToken, ClusterState } from "../state.ts";

export const TOKENS_MAX = 1000;

/** Adds a token, and removes the expired tokens, so that they do not count towards the limit. */
export function createToken(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"create-token">,
): ApplyResult {
  const { tokenId, secretHash, scope, name, expiresAtMs } = change;
  const validTokens = state.tokens.filter((token) => !isExpired(token, command.atMs));
  if (name !== undefined && validTokens.some((token) => token.name === name))
    return refuse(state, "token-name-taken");
  if (validTokens.length >= TOKENS_MAX) return refuse(state, "too-many-tokens");
  const token: ApiToken = {
    id: tokenId,
    secretHash,
    scope,
    createdAtMs: command.atMs,
    ...(name === undefined ? {} : { name }),
    ...(expiresAtMs === undefined ? {} : { expiresAtMs }),
    by: command.by,
  };
  return accept(
    { ...state, tokens: [...validTokens, token] },
    event(command, "token.created", {
      token: tokenId,
      scope,
      ...(name === undefined ? {} : { name }),
    }),
  );
}

/**
 * Revokes a token. Even the last token may be revoked, because the Unix socket on each member's host always
 * works. An admin token takes all unused join and link tokens with it: they give all data, and its holder may
 * have created or seen any of them.
 */
export function revokeToken(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"revoke-token">,
): ApplyResult {
  const token = state.tokens.find(({ id }) => id === change.tokenId);
  if (token === undefined) return refuse(state, "token-unknown");
  const revoked = { ...state, tokens: state.tokens.filter(({ id }) => id !== token.id) };
  return accept(
    token.scope === "admin" ? withoutUnusedTokens(revoked) : revoked,
    event(command, "token.revoked", {
      token: token.id,
      scope: token.scope,
      ...(token.name === undefined ? {} : { name: token.name }),
    }),
  );
}

/** Returns the state without its unused join tokens, and without a link whose token no site has used. */
function withoutUnusedTokens(state: ClusterState): ClusterState {
  const joinTokens = state.joinTokens.filter(({ usedBy }) => usedBy !== null);
  return { ...state, joinTokens, ...(state.link?.other === null ? { link: null } : {}) };
}

/** Records the last use of a token, without an event. Members report a token's use at most once an hour. */
export function recordTokenUse(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-token-use">,
): ApplyResult {
  const token = state.tokens.find(({ id }) => id === change.tokenId);
  if (token === undefined) return refuse(state, "token-unknown");
  const used: ApiToken = { ...token, lastUsedAtMs: Math.max(command.atMs, token.lastUsedAtMs ?? 0) };
  return accept({ ...state, tokens: state.tokens.map((each) => (each.id === token.id ? used : each)) });
}

/** Checks whether a token has expired at the given time. */
export function isExpired({ expiresAtMs }: ApiToken, wallMs: number): boolean {
  return expiresAtMs !== undefined && wallMs >= expiresAtMs;
}
