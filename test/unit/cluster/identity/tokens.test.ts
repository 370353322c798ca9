import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../../src/cluster/command.ts";
import { isExpired, TOKENS_MAX } from "../../../../src/cluster/identity/apply-tokens.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { refusalOf, stateAfter } from "../../../support/applied-commands.ts";
import { clusterState } from "../../../support/situation.ts";

const STATE = clusterState({ tokens: [] });

function command(change: Change, atMs = 1_000): Command {
  return { id: "c", atMs, by: "ann", change };
}

const accepted = (state: ClusterState, change: Change, atMs?: number) =>
  stateAfter(state, command(change, atMs));
const refusal = (state: ClusterState, change: Change, atMs?: number) =>
  refusalOf(state, command(change, atMs));

const make = (tokenId: string, over: Partial<Extract<Change, { kind: "create-token" }>> = {}): Change => ({
  kind: "create-token",
  tokenId,
  secretHash: "ab",
  scope: "viewer",
  ...over,
});

describe("a token", () => {
  test("has a name, an expiry, and an author", () => {
    const { tokens } = accepted(STATE, make("t1", { name: "grafana", scope: "health", expiresAtMs: 9_000 }));
    expect(tokens).toEqual([
      {
        id: "t1",
        secretHash: "ab",
        scope: "health",
        createdAtMs: 1_000,
        name: "grafana",
        expiresAtMs: 9_000,
        by: "ann",
      },
    ]);
  });

  test("has a unique name, which is free again after its expiry", () => {
    const one = accepted(STATE, make("t1", { name: "ann", expiresAtMs: 9_000 }));
    expect(refusal(one, make("t2", { name: "ann" }), 8_999)).toBe("token-name-taken");
    const after = accepted(one, make("t2", { name: "ann" }), 9_000);
    expect(after.tokens.map(({ id }) => id)).toEqual(["t2"]);
  });

  test("is one of a thousand at most; expired ones do not count", () => {
    const full: ClusterState = {
      ...STATE,
      tokens: Array.from({ length: TOKENS_MAX }, (_, at) => ({
        id: `t${at}`,
        secretHash: "ab",
        scope: "viewer" as const,
        createdAtMs: 0,
        ...(at === 0 ? { expiresAtMs: 9_000 } : {}),
      })),
    };
    expect(refusal(full, make("more"), 8_999)).toBe("too-many-tokens");
    expect(accepted(full, make("more"), 9_000).tokens).toHaveLength(TOKENS_MAX);
  });

  test("can always be revoked, also the last one of an admin", () => {
    const one = accepted(STATE, make("t1", { scope: "admin" }));
    expect(accepted(one, { kind: "revoke-token", tokenId: "t1" }).tokens).toEqual([]);
    expect(refusal(one, { kind: "revoke-token", tokenId: "t2" })).toBe("token-unknown");
  });

  test("expires at its time, not before", () => {
    const [token] = accepted(STATE, make("t1", { expiresAtMs: 9_000 })).tokens;
    if (token === undefined) throw new Error("it was made");
    expect([isExpired(token, 8_999), isExpired(token, 9_000)]).toEqual([false, true]);
  });

  test("records its latest use, without an event", () => {
    const one = accepted(STATE, make("t1"));
    const note = { kind: "note-token-use", tokenId: "t1" } as const;
    const used = accepted(one, note, 5_000);
    expect(used.tokens[0]?.lastUsedAtMs).toBe(5_000);
    expect(accepted(used, note, 4_000).tokens[0]?.lastUsedAtMs).toBe(5_000);
    expect(apply(one, command(note)).events).toEqual([]);
    expect(refusal(one, { kind: "note-token-use", tokenId: "t2" })).toBe("token-unknown");
  });
});
