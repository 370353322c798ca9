/** Planned restarts, another authority, and break-glass access: each begun, held, ended and refused. */
import type { Change } from "../../../src/cluster/command.ts";
import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  ASKED,
  appointed,
  epoch,
  fenced,
  formed,
  generation,
  id,
  initialized,
  joined,
  joinToken,
  Life,
  member,
  promoted,
  START_MS,
} from "./life.ts";

function grown(): Life {
  return new Life().leader(
    formed(4),
    ...joined(member(2)),
    ...joined(member(3)),
    ...joined(member(4, "w1", "witness")),
    ...joined(member(5)),
    { kind: "remove-member", memberId: id(5), operationId: "op-leaving" },
  );
}

function plan(operationId: string, ...members: readonly number[]): Change {
  const targets = members.map((number) => ({ memberId: id(number), instance: `server ${number}` }));
  return {
    kind: "plan-restart",
    operationId,
    strategy: "auto",
    isPendingOnly: false,
    mayStall: false,
    timeoutMs: 60_000,
    targets,
  };
}

function step(operationId: string, number: number, method: "standby" | "in-place", of = 1): Change {
  return {
    kind: "begin-restart-step",
    operationId,
    memberId: id(number),
    instance: `server ${number}`,
    method,
    epoch: epoch(of),
  };
}

export function restartsLife(): Life {
  const back = (operationId: string, number: number): Change => ({
    kind: "end-restart-step",
    operationId,
    memberId: id(number),
    message: `m${number} is back`,
  });
  const steer = (operationId: string, wish: "pause" | "resume" | "cancel"): Change => ({
    kind: "steer-restart",
    operationId,
    wish,
  });
  const handOver: Change = {
    kind: "begin-switchover",
    targetId: id(2),
    operationId: "op-to-2",
    epoch: epoch(1),
  };
  const life = grown().ann(plan("op-0", 1));
  life.leader(...initialized(), appointed(1, 0, [2, 3]), promoted(1));
  life.ann(
    plan("op-0"),
    plan("op-0", 2, 77),
    plan("op-0", 4),
    plan("op-0", 5),
    plan("op-1", 2, 3, 1),
    plan("op-2", 2),
    steer("op-none", "pause"),
    steer("op-leaving", "pause"),
    steer("op-1", "pause"),
  );
  life.leader(step("op-none", 2, "standby"), step("op-1", 2, "standby"));
  life.ann(steer("op-1", "resume"));
  life.leader(
    step("op-1", 2, "standby", 7),
    step("op-1", 2, "in-place"),
    step("op-1", 1, "standby"),
    step("op-1", 2, "standby"),
    step("op-1", 3, "standby"),
    handOver,
    back("op-1", 3),
    back("op-1", 2),
    step("op-1", 3, "standby"),
  );
  life.ann(steer("op-1", "pause")).leader(back("op-1", 3)).ann(steer("op-1", "resume"));
  life.leader(step("op-1", 1, "in-place")).ann(steer("op-1", "cancel"));
  life.leader(back("op-1", 1), step("op-1", 2, "standby"), {
    kind: "finish-operation",
    operationId: "op-1",
    status: "failed",
    message: "it was ended",
  });
  life.ann(plan("op-3", 2), steer("op-3", "cancel"), plan("op-4", 2)).leader(handOver);
  return life.leader(step("op-4", 2, "standby"), fenced(1, "switchover", 2), step("op-4", 2, "standby"));
}

export function authorityLife(): Life {
  const replace = (operationId: string, from: number, to: number, isHeld = false): Change => ({
    kind: "replace-authority",
    operationId,
    memberId: id(1),
    presentPem: from === 1 ? "first authority" : `authority ${from}`,
    presentFingerprint: `${from}`.repeat(64),
    authority: { certificatePem: `authority ${to}`, privateKeyPem: `key ${to}` },
    fingerprint: `${to}`.repeat(64),
    isHeld,
  });
  const advance = (
    operationId: string,
    next: Extract<Change, { kind: "advance-authority" }>["step"],
  ): Change => ({ kind: "advance-authority", operationId, step: next });
  const steer = (operationId: string, wish: "hold" | "resume" | "cancel"): Change => ({
    kind: "steer-authority",
    operationId,
    wish,
  });
  const life = grown();
  life.ann(
    replace("a-0", 2, 3),
    replace("a-1", 1, 2, true),
    replace("a-2", 1, 3),
    advance("a-none", "sign"),
    advance("a-1", "sign"),
    steer("a-none", "hold"),
    steer("op-leaving", "hold"),
    steer("a-1", "resume"),
    advance("a-1", "forget"),
    joinToken("j-unused"),
    advance("a-1", "sign"),
    steer("a-1", "hold"),
    steer("a-1", "resume"),
    advance("a-1", "forget"),
  );
  // Given up before anything was signed, and after.
  return life.ann(
    replace("a-3", 2, 3),
    steer("a-3", "cancel"),
    replace("a-4", 2, 4),
    advance("a-4", "sign"),
    {
      kind: "note-role-certificate",
      role: "app",
      serial: "0a",
      authority: "4".repeat(64),
      expiresAtMs: START_MS * 2,
    },
    {
      kind: "note-role-certificate",
      role: "app",
      serial: "0b",
      authority: "2".repeat(64),
      expiresAtMs: START_MS * 2,
    },
    joinToken("j-unused-too"),
    // Which was asked for the change, and may go all the same.
    { kind: "remove-member", memberId: id(1), operationId: "op-asked" },
    steer("a-4", "cancel"),
    steer("a-4", "cancel"),
    steer("a-4", "hold"),
    steer("a-4", "resume"),
    advance("a-4", "forget"),
    advance("a-4", "give-up"),
  );
}

export function breakGlassLife(): Life {
  const HOUR_MS = 3_600_000;
  const request = (grantId: string, durationMs = HOUR_MS): Change => ({
    kind: "request-break-glass",
    grantId,
    role: `guacamole_bg_${grantId}`,
    verifier: "SCRAM-SHA-256$never shown",
    reason: "INC-4711",
    address: "10.0.0.7/32",
    durationMs,
  });
  const approve = (grantId: string): Change => ({ kind: "approve-break-glass", grantId });
  const extend = (grantId: string, durationMs = HOUR_MS): Change => ({
    kind: "extend-break-glass",
    grantId,
    durationMs,
  });
  const end = (grantId: string, why: "expired" | "revoked" | "not-approved"): Change => ({
    kind: "end-break-glass",
    grantId,
    why,
  });
  const token = (tokenId: string): Change => ({
    kind: "create-token",
    tokenId,
    secretHash: "ab",
    scope: "admin",
  });
  const policy = (of: number, approvals: number): Change => ({
    kind: "change-spec",
    generation: generation(of),
    spec: {
      ...DEFAULT_SPEC,
      breakGlass: { approvals, durationMsDefault: HOUR_MS, durationMsMax: 3 * HOUR_MS },
    },
  });
  const life = grown().ann(
    request("g0"),
    token("t-ann"),
    token("t-of-ann"),
    extend("g0"),
    end("g0", "revoked"),
  );
  life.says({ by: "local" }, token("t-bob"), token("t-eve"));
  life.leader(...initialized(), appointed(1, 0, [2]), promoted(1));
  life.ann(
    request("g1", 99 * HOUR_MS),
    request("g1"),
    approve("g1"),
    extend("g1"),
    extend("g1", 99 * HOUR_MS),
    approve("g0"),
    end("g1", "revoked"),
    end("g1", "revoked"),
    approve("g1"),
    extend("g1"),
    policy(1, 2),
    request("g2"),
    extend("g2"),
    approve("g2"),
  );
  const provider = { by: "https://id.example.org#carol", asked: ASKED };
  // One that the asker made, one that is newer than the wish, and the same one twice do not count.
  life.says({ by: "t-of-ann" }, approve("g2")).says({ by: "local" }, token("t-newer"));
  life.says({ by: "t-newer" }, approve("g2")).says({ by: "t-bob" }, approve("g2"), approve("g2"));
  life.says(provider, approve("g2")).ann(extend("g2")).says({ by: "t-eve" }, extend("g2"));
  // Who made a token on a host's socket is not known: it counts as somebody else's.
  life.says({ by: "local" }, request("g-local")).says({ by: "t-bob" }, approve("g-local"));
  life.says({ by: "local" }, approve("g-local"), end("g-local", "revoked"));
  // Somebody of a provider, where those were changed since.
  life.ann(request("g3"), {
    kind: "change-spec",
    generation: generation(2),
    spec: { ...DEFAULT_SPEC, identity: { providers: [] } },
  });
  life.says(provider, approve("g3")).leader(end("g3", "not-approved"), end("g2", "expired"));
  life.ann(...[4, 5, 6, 7, 8, 9].map((number) => request(`g${number}`)));
  // So many have ended that the oldest are forgotten.
  const many = Array.from({ length: 20 }, (_, at) => `h${at}`);
  return life.leader(end("g4", "expired"), ...many.flatMap((each) => [request(each), end(each, "expired")]));
}
