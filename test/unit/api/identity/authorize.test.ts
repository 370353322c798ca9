/** The rules of `authorize` itself. `server/authorization.test.ts` holds each endpoint to them. */

import { describe, expect, test } from "bun:test";
import {
  type AccessRequirement,
  authorize,
  bearerIn,
  type Caller,
  includesScope,
} from "../../../../src/api/http/access.ts";
import { hashSecret, parseToken, secretMatches } from "../../../../src/api/http/credential.ts";
import type { Scope } from "../../../../src/cluster/identity/identity.ts";
import type { ApiToken } from "../../../../src/cluster/state.ts";
import { refusalOf } from "../refusal.ts";

const SECRET = "0123456789abcdef";
const SCOPES: readonly Scope[] = ["health", "viewer", "operator", "access", "dba", "admin"];
const TOKENS: readonly ApiToken[] = [
  { id: "root", secretHash: hashSecret("another-long-secret"), scope: "admin", createdAtMs: 0 },
  { id: "ann", secretHash: hashSecret(SECRET), scope: "viewer", createdAtMs: 0, expiresAtMs: 1000 },
];
const ANN = `Bearer gcm_ann_${SECRET}`;

const overNetwork = (
  requirement: AccessRequirement,
  header: string | null,
  wallMs = 0,
  caller: Caller | null = null,
) => authorize(requirement, "network", header, TOKENS, wallMs, caller);

describe("a scope", () => {
  test.each<[string, readonly Scope[]]>([
    ["health", ["health"]],
    ["viewer", ["health", "viewer"]],
    ["operator", ["health", "viewer", "operator"]],
    ["access", ["health", "viewer", "access"]],
    ["dba", ["health", "viewer", "operator", "access", "dba"]],
    ["admin", SCOPES],
    ["of a later release", []],
  ])("%s includes what it should, and no more", (scope, included) => {
    expect(SCOPES.filter((required) => includesScope([scope as Scope], required))).toEqual([...included]);
  });

  test("is enough if it is one of several, and a caller without any may do nothing", () => {
    expect(includesScope(["access", "operator"], "operator")).toBe(true);
    expect(includesScope([], "health")).toBe(false);
  });

  test.each<[Caller, string]>([
    [
      { by: "ann", scopes: ["viewer", "access"] },
      "a token of scope 'dba'; this one has 'viewer' and 'access'.",
    ],
    [{ by: "x509:CN=ann<CN=ca", scopes: [] }, "a certificate of scope 'dba'; this one has none."],
  ])("that is too low is named in the refusal: %j", async (caller, detail) => {
    expect(await refusalOf(() => overNetwork("dba", null, 0, caller))).toEqual({
      status: 403,
      code: "scope-insufficient",
      detail: expect.stringContaining(detail),
      by: caller.by,
    });
  });
});

describe("a caller without a token", () => {
  test("is an admin on the Unix socket, also before the cluster is formed", () => {
    expect(authorize("local", "local", null, null, 0)).toEqual({ by: "local", scopes: ["admin"] });
  });

  test("has no scope where none is needed", () => {
    expect(overNetwork("none", null)).toEqual({ by: "anonymous", scopes: [] });
  });

  test.each([null, ""])("is asked for one, if the header is %p", async (header) => {
    expect(await refusalOf(() => overNetwork("health", header))).toMatchObject({
      status: 401,
      code: "token-missing",
      hint: expect.stringContaining("Authorization"),
      headers: { "www-authenticate": 'Bearer realm="guacamole"' },
    });
  });

  test("is sent to the Unix socket before the cluster is formed, when no token is valid", async () => {
    const unformed = (header: string | null) =>
      refusalOf(() => authorize("health", "network", header, null, 0));
    expect((await unformed(null))?.hint).toContain("Unix socket");
    expect((await unformed(ANN))?.code).toBe("token-invalid");
  });
});

describe("a token", () => {
  test("gives its own scope until the moment of its expiry", async () => {
    expect(overNetwork("viewer", ANN, 999)).toEqual({ by: "ann", scopes: ["viewer"] });
    expect(await refusalOf(() => overNetwork("viewer", ANN, 1000))).toMatchObject({
      code: "token-expired",
      by: "ann",
    });
  });

  test("does not replace the Unix socket, even an admin's", async () => {
    const admin = "Bearer gcm_root_another-long-secret";
    expect(overNetwork("admin", admin, Number.MAX_SAFE_INTEGER).by).toBe("root");
    expect(await refusalOf(() => overNetwork("local", admin))).toMatchObject({
      status: 403,
      code: "local-only",
    });
  });

  test.each([
    ["a wrong secret", `${ANN}0`],
    ["another token's secret", `Bearer gcm_root_${SECRET}`],
    ["an unknown id", `Bearer gcm_bob_${SECRET}`],
    ["another scheme", ANN.replace("Bearer", "Basic")],
    ["text before the scheme", `Not${ANN}`],
    ["text after it", `${ANN} more`],
    ["text before its prefix", `Bearer xgcm_ann_${SECRET}`],
    ["a third part", `${ANN}_more`],
  ])("with %s is invalid, and nothing tells whether its id exists or has expired", async (_what, header) => {
    expect(await refusalOf(() => overNetwork("health", header, 2000))).toMatchObject({
      status: 401,
      code: "token-invalid",
      by: null,
    });
  });

  test("follows its scheme in any case, after any number of blanks", () => {
    expect([bearerIn("bearer   abc"), bearerIn("Bearer"), bearerIn(null)]).toEqual(["abc", null, null]);
  });

  test("is parsed into its id and its secret", () => {
    expect(parseToken(`gcm_ann_${SECRET}`)).toEqual({ ok: true, value: { id: "ann", secret: SECRET } });
    expect(parseToken("gcm_ann_short").ok).toBe(false);
  });

  test("matches no stored hash that is cut short", () => {
    const hash = hashSecret(SECRET);
    expect([hash, hash.slice(0, 32), ""].map((stored) => secretMatches(SECRET, stored))).toEqual([
      true,
      false,
      false,
    ]);
  });
});
