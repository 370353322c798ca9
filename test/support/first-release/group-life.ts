/** Who belongs to the cluster, who may use its API, and how a client speaks to it: each thing done, and refused. */
import type { Change } from "../../../src/cluster/command.ts";
import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  formed,
  generation,
  id,
  initialized,
  joined,
  joinToken,
  Life,
  LONG_PAST_MS,
  member,
  promoted,
  START_MS,
} from "./life.ts";

type Scope = Extract<Change, { kind: "create-token" }>["scope"];

function token(
  tokenId: string,
  scope: Scope,
  more: Partial<Extract<Change, { kind: "create-token" }>> = {},
): Change {
  return { kind: "create-token", tokenId, secretHash: "ab", scope, ...more };
}

export function tokensLife(): Life {
  const life = new Life().ann(formed(4)).leader(formed(4), { kind: "raise-feature-level", level: 4 });
  return life
    .ann(
      token("t-ann", "admin", { name: "ann" }),
      token("t-bob", "operator", { name: "ann" }),
      token("t-old", "health", { name: "old", expiresAtMs: LONG_PAST_MS }),
      // Which has expired, and makes room for its name.
      token("t-new", "access", { name: "old" }),
      token("t-plain", "viewer"),
      token("t-health", "health"),
      token("t-access", "access"),
      { kind: "note-token-use", tokenId: "t-plain" },
      { kind: "note-token-use", tokenId: "t-none" },
      { kind: "revoke-token", tokenId: "t-none" },
      { kind: "revoke-token", tokenId: "t-plain" },
      { kind: "revoke-token", tokenId: "t-new" },
    )
    .says({ atMs: START_MS }, { kind: "note-token-use", tokenId: "t-ann" })
    .says({ atMs: LONG_PAST_MS }, { kind: "note-token-use", tokenId: "t-ann" })
    .says(
      {
        by: "https://id.example.org#ann",
        asked: { address: null, request: "POST /v1/tokens", callerName: "Ann of the provider" },
      },
      token("t-more", "viewer"),
    )
    .says({ by: "local", asked: { address: null, request: "POST /v1/tokens" } }, token("t-last", "viewer"));
}

export function sessionsLife(): Life {
  const session = (sequence: number, acknowledged: number) => ({ client: "one", sequence, acknowledged });
  return (
    new Life()
      .leader(formed(4))
      .opensSession("one")
      .opensSession("one")
      .says({ id: "a", session: session(1, 0) }, token("t-1", "viewer"))
      .says({ id: "a", session: session(1, 0) }, token("t-1", "viewer"))
      .says({ id: "refused", session: session(2, 0) }, { kind: "revoke-token", tokenId: "t-none" })
      .says({ id: "refused", session: session(2, 0) }, { kind: "revoke-token", tokenId: "t-none" })
      .says({ id: "b", session: session(3, 2) }, token("t-2", "viewer"))
      .says({ id: "c", session: session(1, 0) }, token("t-3", "viewer"))
      .says({ id: "d", session: { client: "nobody", sequence: 1, acknowledged: 0 } }, token("t-4", "viewer"))
      // Known by its id, whatever the session says.
      .says({ id: "b" }, token("t-2", "viewer"))
      .says({ id: "a", session: session(4, 2) }, token("t-1", "viewer"))
  );
}

export function membersLife(): Life {
  const leaving: Change = { kind: "remove-member", memberId: id(3), operationId: "op-remove" };
  const life = new Life().leader(formed(4));
  life.ann(
    { kind: "set-member-voting", memberId: id(1), voting: "learner" },
    { kind: "remove-member", memberId: id(1), operationId: "op-last" },
    joinToken("j-0009", id(1)),
    joinToken("j-0008", id(77)),
    joinToken("j-late", undefined, LONG_PAST_MS),
    { kind: "add-member", member: member(2), joinTokenId: "j-none" },
    { kind: "add-member", member: member(2), joinTokenId: "j-late" },
    ...joined(member(2)),
    { kind: "add-member", member: member(3), joinTokenId: "j-0002" },
    { kind: "set-member-voting", memberId: id(2), voting: "learner" },
    { kind: "set-member-voting", memberId: id(1), voting: "learner" },
    ...joined(member(3, "m2")),
    { kind: "add-member", member: member(3), joinTokenId: "j-0003" },
    ...joined(member(4, "w1", "witness")),
    ...joined(member(5)),
  );
  life.ann(
    { kind: "set-member-voting", memberId: id(77), voting: "voter" },
    { kind: "set-member-voting", memberId: id(2), voting: "learner" },
    { kind: "set-member-voting", memberId: id(3), voting: "voter" },
    { kind: "set-member-voting", memberId: id(3), voting: "auto" },
    { kind: "set-member-voting", memberId: id(3), voting: "voter" },
    {
      kind: "change-spec",
      generation: generation(1),
      spec: { ...DEFAULT_SPEC, consensus: { votersMax: 1 } },
    },
    { kind: "set-member-voting", memberId: id(5), voting: "voter" },
    { kind: "set-member-tags", memberId: id(77), tags: { failoverPriority: 1 } },
    {
      kind: "set-member-tags",
      memberId: id(2),
      tags: { zone: "a", failoverPriority: 7, isNoSync: true, isCloneSource: true },
    },
    { kind: "set-member-tags", memberId: id(2), tags: { zone: "", isNoFailover: true } },
    { kind: "set-member-tags", memberId: id(2), tags: { isNoFailover: false } },
    joinToken("j-0021", id(1)),
  );
  life.leader(
    ...initialized(),
    appointed(1, 0, [2]),
    promoted(1),
    { kind: "finish-operation", operationId: "op-init", status: "succeeded", message: "it runs" },
    { kind: "mark-data-ready", memberId: id(2) },
    { kind: "mark-data-ready", memberId: id(77) },
  );
  life.ann(
    { kind: "remove-member", memberId: id(1), operationId: "op-primary" },
    // It was no primary yet when this token was made.
    { kind: "add-member", member: member(21, "m1"), joinTokenId: "j-0021" },
    { kind: "forget-member", memberId: id(77) },
    { kind: "forget-member", memberId: id(3) },
    { kind: "reinitialize-member", memberId: id(5), operationId: "op-anew" },
    { kind: "remove-member", memberId: id(5), operationId: "op-busy" },
    { kind: "finish-operation", operationId: "op-anew", status: "failed", message: "the disk was full" },
    leaving,
    leaving,
    { kind: "set-member-voting", memberId: id(3), voting: "voter" },
    { kind: "remove-member", memberId: id(2), operationId: "op-cohort" },
    { kind: "forget-member", memberId: id(2) },
  );
  life.leader({ kind: "forget-member", memberId: id(3) });
  // In its place, while the removal of the one before is under way; and again when its operation is over.
  life.ann(
    joinToken("j-0011", id(5)),
    joinToken("j-0012", id(5)),
    { kind: "add-member", member: member(11, "other"), joinTokenId: "j-0011" },
    { kind: "add-member", member: member(11, "m5"), joinTokenId: "j-0011" },
    { kind: "add-member", member: member(12, "m5"), joinTokenId: "j-0012" },
    { kind: "finish-operation", operationId: "replace-j-0011", status: "succeeded", message: "by hand" },
  );
  life.leader({ kind: "forget-member", memberId: id(5) });
  return life.ann(...joined(member(13, "m3")));
}

/** The only member there is, replaced by another. */
export function replacementLife(): Life {
  return new Life().leader(formed(4), ...joined(member(2, "m1"), id(1)), {
    kind: "forget-member",
    memberId: id(1),
  });
}
